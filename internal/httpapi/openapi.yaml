openapi: 3.0.3
info:
  title: semserver
  version: "1"
  description: |
    Each operation runs the SEM command named in its summary, with the same permissions, defaults and errors.
    Fields that end in _ms are milliseconds, and -1 means "off" or "never". Later versions may add fields to responses.
security: [{basic: []}, {bearer: []}, {}]
paths:
  /v1/whoami:
    get:
      operationId: whoami
      summary: Returns the user and its permissions.
      parameters:
        - $ref: "#/components/parameters/semaphore"
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [user, mode, anonymous, permissions, max_lease_ms, client_address, client_tls]
                properties:
                  user: {type: string}
                  mode: {type: string, description: "cluster or redis."}
                  anonymous: {type: boolean, description: "The request had no credentials."}
                  permissions: {type: array, items: {type: string}, description: "Allowed SEM commands, such as sem.release, sem.delete|force and sem.node|list."}
                  some_groups: {type: boolean, description: "True if the user may name only some groups. Otherwise absent."}
                  grafana_url: {type: string, description: "The server's --grafana-url, if it has one. Add the query parameter var-semaphore to select a semaphore."}
                  max_lease_ms: {type: integer, format: int64, description: "The server's --max-lease."}
                  client_address: {type: string, description: "Where this server listens for the Redis protocol: host:port, or the path of a Unix socket. The host can be 0.0.0.0 or [::]."}
                  client_tls: {type: boolean, description: "client_address needs TLS."}
        default: {$ref: "#/components/responses/Error"}
  /v1/health:
    get:
      operationId: getHealth
      summary: Says whether this server is ready, and how many nodes it can reach.
      description: Needs a login, but no permission. Responds at once and with 200, even without a quorum or without Redis.
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [ready]
                properties:
                  ready: {type: boolean, description: "As /readyz. In Redis mode, false if Redis is not usable."}
                  reason: {type: string, description: "Why it is not ready, for people. Absent if it is."}
                  out_of_memory: {type: boolean, description: "True if Redis has reached its maxmemory, or the state is within 8 KiB of --max-memory. New acquires can then fail with OOM, although the server is ready. Otherwise absent."}
                  restoring: {type: boolean, description: "True while requests wait because Redis may have lost data, which the servers are restoring. Otherwise absent."}
                  last_loss:
                    type: object
                    required: [time_ms]
                    description: >-
                      The latest loss of data in Redis that this server has helped to restore. Absent if there was none.
                      A count is absent if it is 0, or if the user may not read all semaphores.
                    properties:
                      time_ms: {type: integer, format: int64, description: "When the server noticed it, as Unix time."}
                      semaphores: {type: integer, description: "In the copy from which it has restored. That lacks most idle semaphores that clients have created."}
                      holders: {type: integer, description: "Of those semaphores."}
                      unrestored: {type: integer, description: "Grants that this server could not put back."}
                  quorum: {type: boolean, description: "As in /v1/nodes. This and the next fields are absent in Redis mode."}
                  voters: {type: integer}
                  reachable_voters: {type: integer}
        default: {$ref: "#/components/responses/Error"}
  /v1/nodes:
    get:
      operationId: listNodes
      summary: Lists the nodes (SEM.NODE LIST).
      description: Responds at once, even without a quorum. Facts about other nodes are a second or two old. Returns 400 in Redis mode.
      parameters:
        - $ref: "#/components/parameters/cached"
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [quorum, nodes]
                properties:
                  quorum: {type: boolean, description: "This node knows a leader, and can reach it. Also false during an election."}
                  nodes: {type: array, items: {$ref: "#/components/schemas/Node"}}
        default: {$ref: "#/components/responses/Error"}
  /v1/semaphores:
    get:
      operationId: listSemaphores
      summary: Lists the semaphores that the user may read (SEM.SCAN and SEM.INFO).
      description: The order is undefined. A page can be empty although more pages follow.
      parameters:
        - $ref: "#/components/parameters/match"
        - $ref: "#/components/parameters/cursor"
        - $ref: "#/components/parameters/count"
        - $ref: "#/components/parameters/cached"
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [semaphores]
                properties:
                  semaphores: {type: array, items: {$ref: "#/components/schemas/Summary"}}
                  next_cursor: {type: string, description: "Absent on the last page."}
        default: {$ref: "#/components/responses/Error"}
  /v1/semaphores/{name}:
    get:
      operationId: getSemaphore
      summary: Describes a semaphore (SEM.INFO).
      parameters:
        - $ref: "#/components/parameters/name"
        - $ref: "#/components/parameters/cached"
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Semaphore"}
        default: {$ref: "#/components/responses/Error"}
    put:
      operationId: create
      summary: Creates a semaphore, or confirms that it exists with these settings (SEM.CREATE).
      parameters:
        - $ref: "#/components/parameters/name"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [capacity]
              properties:
                capacity: {type: integer, format: int64}
                lease_ms: {type: integer, format: int64, description: "Default lease."}
                max_lease_ms: {type: integer, format: int64}
                max_hold_ms: {type: integer, format: int64}
                quarantine_ms: {type: integer, format: int64}
                idle_ms: {type: integer, format: int64}
                group_limit: {type: integer, format: int64}
                max_waiters: {type: integer, format: int64}
                group_rate: {type: integer, format: int64, description: "This and the next five are like rate and budget, but for each group."}
                group_rate_period_ms: {type: integer, format: int64}
                group_rate_burst: {type: integer, format: int64, description: "Requires group_rate. Default: 1."}
                group_budget: {type: integer, format: int64}
                group_budget_period_ms: {type: integer, format: int64}
                group_budget_burst: {type: integer, format: int64, description: "Requires group_budget. Default: all of it."}
                rate: {type: integer, format: int64, description: "Grants per period. Requires rate_period_ms. If both are 0, the rate is off."}
                rate_period_ms: {type: integer, format: int64}
                rate_burst: {type: integer, format: int64, description: "Requires rate. Default: 1."}
                budget: {type: integer, format: int64, description: "Cost per period. Requires budget_period_ms. If both are 0, the budget is off."}
                budget_period_ms: {type: integer, format: int64}
                budget_burst: {type: integer, format: int64, description: "Requires budget. Default: a twentieth of it."}
                min_token: {type: integer, format: int64}
                if_absent: {type: boolean}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: delete
      summary: Deletes a semaphore (SEM.DELETE).
      parameters:
        - $ref: "#/components/parameters/name"
        - $ref: "#/components/parameters/force"
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [deleted]
                properties:
                  deleted: {type: boolean, description: "False if it did not exist."}
        default: {$ref: "#/components/responses/Error"}
  /v1/semaphores/{name}/acquire:
    post:
      operationId: acquire
      summary: Acquires permits (SEM.ACQUIRE).
      description: >-
        Returns 429 with the code NOPERMIT if no permit was granted in time, or if the wait was canceled.
        Returns 507 with the code OOM if the server has no memory for a new holder or waiter.
      parameters:
        - $ref: "#/components/parameters/name"
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                holder: {type: string, description: "Makes the request idempotent. Generated if absent."}
                owner: {type: string, description: "Identifies the process. If another one uses the holder, the request gets INUSE, unless it is fresh."}
                permits: {type: integer, format: int64}
                lease_ms: {type: integer, format: int64}
                persist: {type: boolean, description: "The lease never expires."}
                wait_ms: {type: integer, format: int64, description: "How long to wait in the queue."}
                capacity: {type: integer, format: int64, description: "The most permits that may be in use, unless an operator has set the capacity. Creates the semaphore if it does not exist."}
                label: {type: string}
                fresh: {type: boolean, description: "Reissues an existing grant with a new fencing token, unless the request names the owner of that grant."}
                group: {type: string}
                priority_ms: {type: integer, format: int64}
                max_waiters: {type: integer, format: int64}
                cost: {type: integer, format: int64, description: "The estimate that the grant takes from the budget. Default: 1."}
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Grant"}
        default: {$ref: "#/components/responses/Error"}
  /v1/semaphores/{name}/renew:
    post:
      operationId: renew
      summary: Restarts a lease (SEM.RENEW).
      description: >-
        Returns 410 with the code NOTHELD if the permit is no longer held. Stop the work then, and also when lease_ms
        has passed since you sent the last acquire or renew that returned 200.
      parameters:
        - $ref: "#/components/parameters/name"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [holder]
              properties:
                holder: {type: string}
                token: {type: integer, format: int64}
                lease_ms: {type: integer, format: int64}
                persist: {type: boolean}
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [lease_ms]
                properties:
                  lease_ms: {type: integer, format: int64, description: "-1 if it never expires."}
                  lease_reason: {$ref: "#/components/schemas/LeaseReason"}
        default: {$ref: "#/components/responses/Error"}
  /v1/semaphores/{name}/release:
    post:
      operationId: release
      summary: Releases a holder's permits (SEM.RELEASE).
      parameters:
        - $ref: "#/components/parameters/name"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [holder]
              properties:
                holder: {type: string}
                token: {type: integer, format: int64}
                owner: {type: string, description: "Releases only a grant with this owner."}
                cost: {type: integer, format: int64, description: "The real cost, which replaces the estimate."}
                force: {type: boolean, description: "Tells the event log that the sender is not the holder. token and owner still have to match."}
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [released]
                properties:
                  released: {type: boolean, description: "False if it held none."}
        default: {$ref: "#/components/responses/Error"}
  /v1/semaphores/{name}/cancel:
    post:
      operationId: cancel
      summary: Removes a holder from the queue (SEM.CANCEL).
      parameters:
        - $ref: "#/components/parameters/name"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [holder]
              properties:
                holder: {type: string}
                owner: {type: string, description: "Cancels only a wait with this owner."}
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [canceled]
                properties:
                  canceled: {type: boolean, description: "False if it was not waiting."}
        default: {$ref: "#/components/responses/Error"}
  /v1/semaphores/{name}/resize:
    post:
      operationId: resize
      summary: Changes the capacity or the given settings (SEM.RESIZE).
      description: An absent setting keeps its value, and 0 switches a setting off.
      parameters:
        - $ref: "#/components/parameters/name"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                capacity: {type: integer, format: int64, description: "From now on, it overrules the capacity of every acquire."}
                reset: {type: boolean, description: "In place of capacity: gives the capacity back to the template, or else to the acquires."}
                lease_ms: {type: integer, format: int64, description: "Default lease."}
                max_lease_ms: {type: integer, format: int64}
                max_hold_ms: {type: integer, format: int64}
                quarantine_ms: {type: integer, format: int64}
                idle_ms: {type: integer, format: int64}
                group_limit: {type: integer, format: int64}
                max_waiters: {type: integer, format: int64}
                group_rate: {type: integer, format: int64, description: "This and the next five are like rate and budget, but for each group."}
                group_rate_period_ms: {type: integer, format: int64}
                group_rate_burst: {type: integer, format: int64, description: "Requires group_rate. Default: the burst that was chosen earlier, or else 1."}
                group_budget: {type: integer, format: int64}
                group_budget_period_ms: {type: integer, format: int64}
                group_budget_burst: {type: integer, format: int64, description: "Requires group_budget. Default: the burst that was chosen earlier, or else all of it."}
                rate: {type: integer, format: int64, description: "Grants per period. Requires rate_period_ms. If both are 0, the rate is off."}
                rate_period_ms: {type: integer, format: int64}
                rate_burst: {type: integer, format: int64, description: "Requires rate. Default: the burst that was chosen earlier, or else 1."}
                budget: {type: integer, format: int64, description: "Cost per period. Requires budget_period_ms. If both are 0, the budget is off."}
                budget_period_ms: {type: integer, format: int64}
                budget_burst: {type: integer, format: int64, description: "Requires budget. Default: the burst that was chosen earlier, or else a twentieth of it."}
                if_revision: {$ref: "#/components/schemas/IfRevision"}
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [capacity, in_use, available]
                properties:
                  capacity: {type: integer, format: int64}
                  in_use: {type: integer, format: int64}
                  available: {type: integer, format: int64}
        default: {$ref: "#/components/responses/Error"}
  /v1/semaphores/{name}/pause:
    post:
      operationId: pause
      summary: Stops all grants, or those of one group, for a while (SEM.PAUSE).
      parameters:
        - $ref: "#/components/parameters/name"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [duration_ms]
              properties:
                duration_ms: {type: integer, format: int64, description: "0 ends the pause."}
                group: {type: string, description: "Pauses only this group."}
                if_revision: {$ref: "#/components/schemas/IfRevision"}
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [paused_ms]
                properties:
                  paused_ms: {type: integer, format: int64}
        default: {$ref: "#/components/responses/Error"}
  /v1/semaphores/{name}/holders:
    get:
      operationId: listHolders
      summary: Lists the holders (SEM.HOLDERS with DETAILS).
      parameters:
        - $ref: "#/components/parameters/name"
        - $ref: "#/components/parameters/rowMatch"
        - $ref: "#/components/parameters/cursor"
        - $ref: "#/components/parameters/count"
        - $ref: "#/components/parameters/cached"
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [holders]
                properties:
                  holders: {type: array, items: {$ref: "#/components/schemas/Holder"}}
                  next_cursor: {type: string, description: "Absent on the last page."}
        default: {$ref: "#/components/responses/Error"}
  /v1/semaphores/{name}/waiters:
    get:
      operationId: listWaiters
      summary: Lists the waiters in queue order (SEM.WAITERS).
      parameters:
        - $ref: "#/components/parameters/name"
        - $ref: "#/components/parameters/rowMatch"
        - $ref: "#/components/parameters/cursor"
        - $ref: "#/components/parameters/count"
        - $ref: "#/components/parameters/cached"
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [waiters]
                properties:
                  waiters: {type: array, items: {$ref: "#/components/schemas/Waiter"}}
                  next_cursor: {type: string, description: "Absent on the last page."}
        default: {$ref: "#/components/responses/Error"}
  /v1/semaphores/{name}/groups:
    get:
      operationId: listGroups
      summary: Lists the groups (SEM.GROUPS).
      parameters:
        - $ref: "#/components/parameters/name"
        - name: group
          in: query
          description: Lists only the group with this name. The list is empty if it is not in use and has no settings of its own.
          schema: {type: string}
        - $ref: "#/components/parameters/rowMatch"
        - $ref: "#/components/parameters/cursor"
        - $ref: "#/components/parameters/count"
        - $ref: "#/components/parameters/cached"
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [groups]
                properties:
                  groups: {type: array, items: {$ref: "#/components/schemas/Group"}}
                  next_cursor: {type: string, description: "Absent on the last page."}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: setGroup
      summary: Sets the limit, weight, rate or budget of a group (SEM.GROUP).
      parameters:
        - $ref: "#/components/parameters/name"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [group]
              properties:
                group: {type: string}
                limit: {type: integer, format: int64}
                weight: {type: integer, format: int64}
                rate: {type: integer, format: int64, description: "Grants per period. Requires rate_period_ms. If both are 0, the semaphore's group_rate applies."}
                rate_period_ms: {type: integer, format: int64}
                rate_burst: {type: integer, format: int64, description: "Requires rate. Default: the burst that was chosen earlier, or else 1."}
                budget: {type: integer, format: int64, description: "Cost per period. Requires budget_period_ms. If both are 0, the semaphore's group_budget applies."}
                budget_period_ms: {type: integer, format: int64}
                budget_burst: {type: integer, format: int64, description: "Requires budget. Default: the burst that was chosen earlier, or else all of it."}
                reset: {type: boolean, description: "Removes the override."}
                if_revision: {$ref: "#/components/schemas/IfRevision"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/Error"}
  /v1/semaphores/{name}/overview:
    get:
      operationId: getOverview
      summary: Returns a semaphore with the first page of each listing.
      description: >-
        A listing is absent if the user may not read it. Groups are also absent if there are none.
        The groups with the most waiters come first, and then those with the latest next start.
        The server looks for them among the oldest 10,000 groups.
      parameters:
        - $ref: "#/components/parameters/name"
        - $ref: "#/components/parameters/count"
        - $ref: "#/components/parameters/cached"
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [semaphore, permissions]
                properties:
                  semaphore: {$ref: "#/components/schemas/Semaphore"}
                  holders: {type: array, items: {$ref: "#/components/schemas/Holder"}}
                  waiters: {type: array, items: {$ref: "#/components/schemas/Waiter"}}
                  groups: {type: array, items: {$ref: "#/components/schemas/Group"}}
                  permissions: {type: array, items: {type: string}, description: "As in whoami."}
        default: {$ref: "#/components/responses/Error"}
  /v1/semaphores/{name}/history:
    get:
      operationId: getHistory
      summary: Returns what this server remembers of a semaphore's recent past.
      description: >-
        Needs the permission for SEM.INFO. The history is in the server's memory and is lost at a restart. It is
        available without a quorum, and for some time after the semaphore was deleted. An unknown semaphore is no error.
      parameters:
        - $ref: "#/components/parameters/name"
        - $ref: "#/components/parameters/cached"
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/History"}
        default: {$ref: "#/components/responses/Error"}
components:
  securitySchemes:
    basic: {type: http, scheme: basic}
    bearer: {type: http, scheme: bearer, description: "USER:PASSWORD, or the default user's password."}
  parameters:
    name: {name: name, in: path, required: true, schema: {type: string}, description: "Percent-encoded, with %2F for a slash."}
    semaphore: {name: semaphore, in: query, schema: {type: string}, description: Limits the permissions to those on this semaphore.}
    match: {name: match, in: query, schema: {type: string}, description: A Redis glob pattern.}
    rowMatch:
      name: match
      in: query
      schema: {type: string}
      description: >-
        A Redis glob pattern that the holder ID, the label or the group must match. It is case-sensitive: search for
        "db" in any case with *[dD][bB]*. One request searches about 10,000 rows, so a page can be empty although
        more pages follow.
    cursor: {name: cursor, in: query, schema: {type: string}, description: The next_cursor of the previous page.}
    count: {name: count, in: query, schema: {type: integer, minimum: 1}, description: "Page size: 100 by default, capped at 1000 semaphores, or 200 holders, waiters or groups."}
    force: {name: force, in: query, schema: {type: boolean}, description: Deletes even if permits are held.}
    cached:
      name: cached
      in: query
      schema: {type: boolean}
      description: Accepts a response that is up to one second old. The Age-Ms header has its age.
  responses:
    Error:
      description: The request failed.
      headers:
        Retry-After: {schema: {type: integer}, description: "Seconds: retry_after_ms rounded up, or 1. Sent with 429 and 503."}
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Failure"}
  schemas:
    Failure:
      type: object
      required: [error]
      properties:
        error: {$ref: "#/components/schemas/Error"}
    Error:
      type: object
      required: [code, message]
      properties:
        code: {type: string, description: "As on the Redis port, such as NOSEM or OOM."}
        message: {type: string}
        retry_after_ms: {type: integer, format: int64, description: "With NOPERMIT, if a pause, rate or budget of the semaphore or the group allows no grant for this long."}
        wait_reason: {$ref: "#/components/schemas/WaitReason"}
        lease_reason: {$ref: "#/components/schemas/LeaseReason"}
    LeaseReason:
      type: string
      description: >-
        Why a lease is short: max_lease or max_hold. It is absent for a full lease.
        With NOTHELD, why there is none: not_held, replaced, deleted or max_hold.
    Grant:
      type: object
      required: [holder, token, slot, lease_ms, replayed, slots]
      properties:
        holder: {type: string}
        token: {type: integer, format: int64, description: "The fencing token."}
        slot: {type: integer, format: int64, description: "The lowest slot, or -1."}
        slots: {type: array, items: {$ref: "#/components/schemas/SlotRange"}}
        lease_ms: {type: integer, format: int64, description: "-1 if it never expires."}
        replayed: {type: boolean, description: "The holder already had this grant."}
        lease_reason: {$ref: "#/components/schemas/LeaseReason"}
        operator_capacity: {type: integer, format: int64, description: "Present if an operator has set the capacity. It overrules that of the request."}
    SlotRange:
      type: object
      required: [first, last]
      properties:
        first: {type: integer, format: int64}
        last: {type: integer, format: int64}
    Summary:
      type: object
      required: [name, path, capacity, in_use, available, holders, waiters, oldest_wait_ms, paused_ms, next_start_ms, wait_reason]
      properties:
        name: {type: string}
        path: {type: string, description: "The URL path. Unlike name, it preserves bytes that are not UTF-8."}
        capacity: {type: integer, format: int64}
        in_use: {type: integer, format: int64}
        available: {type: integer, format: int64}
        holders: {type: integer, format: int64}
        waiters: {type: integer, format: int64}
        oldest_wait_ms: {type: integer, format: int64, description: "-1 if it is unknown."}
        paused_ms: {type: integer, format: int64, description: "Until the pause ends."}
        next_start_ms: {type: integer, format: int64, description: "Until the pause, the rate and the budget allow a grant."}
        wait_reason: {$ref: "#/components/schemas/WaitReason"}
    IfRevision:
      type: integer
      format: int64
      description: >-
        Makes the change fail with CONFLICT unless this is the semaphore's revision, so that a late copy of it changes nothing.
        A pause accepts it only with a duration of 0.
    Semaphore:
      type: object
      required: [name, path, capacity, in_use, available, holders, waiters, oldest_wait_ms, paused_ms, next_start_ms, wait_reason,
        capacity_source, excess, quarantined, missing, surplus, groups, lost_node_waiters, next_expiry_ms, last_token, min_token, fencing_rows,
        budget_available, revision, lease_ms, max_lease_ms, max_hold_ms, quarantine_ms, idle_ms, group_limit, max_waiters, rate, rate_period_ms,
        rate_burst, budget, budget_period_ms, budget_burst,
        group_rate, group_rate_period_ms, group_rate_burst, group_budget, group_budget_period_ms, group_budget_burst,
        grants_immediate, grants_waited, refused, wait_timeouts, releases, renewals, expirations, reconciled,
        wait_ms_total, held_ms_total, cost_total]
      properties:
        name: {type: string}
        path: {type: string, description: "The URL path. Unlike name, it preserves bytes that are not UTF-8."}
        capacity: {type: integer, format: int64}
        in_use: {type: integer, format: int64}
        available: {type: integer, format: int64}
        holders: {type: integer, format: int64}
        waiters: {type: integer, format: int64}
        oldest_wait_ms: {type: integer, format: int64, description: "-1 if it is unknown."}
        paused_ms: {type: integer, format: int64, description: "Until the pause ends."}
        next_start_ms: {type: integer, format: int64, description: "Until the pause, the rate and the budget allow a grant."}
        wait_reason: {$ref: "#/components/schemas/WaitReason"}
        capacity_source: {type: string, enum: [operator, clients], description: "Who sets the capacity."}
        excess: {type: integer, format: int64, description: "Permits held beyond the capacity after shrinking."}
        quarantined: {type: integer, format: int64}
        missing: {type: integer, format: int64, description: "Permits that were lost in Redis."}
        surplus: {type: integer, format: int64, description: "Permits that were duplicated in Redis."}
        groups: {type: integer, format: int64}
        lost_node_waiters: {type: integer, format: int64, description: "Waiters whose node has stopped or failed."}
        next_expiry_ms: {type: integer, format: int64, description: "Until the next lease expires, or -1."}
        last_token: {type: integer, format: int64}
        min_token: {type: integer, format: int64, description: "All later fencing tokens are greater."}
        fencing_rows: {type: integer, format: int64, description: "Rows that a fencing table needs."}
        budget_available: {type: integer, format: int64, description: "Negative in debt, and 0 without a budget."}
        revision: {type: integer, format: int64, description: "Identifies the latest change of a setting or a pause."}
        lease_ms: {type: integer, format: int64, description: "Default lease. This and the next settings are -1 if they are off."}
        max_lease_ms: {type: integer, format: int64}
        max_hold_ms: {type: integer, format: int64}
        quarantine_ms: {type: integer, format: int64}
        idle_ms: {type: integer, format: int64}
        group_limit: {type: integer, format: int64}
        max_waiters: {type: integer, format: int64}
        rate: {type: integer, format: int64}
        rate_period_ms: {type: integer, format: int64}
        rate_burst: {type: integer, format: int64}
        budget: {type: integer, format: int64}
        budget_period_ms: {type: integer, format: int64}
        budget_burst: {type: integer, format: int64}
        group_rate: {type: integer, format: int64}
        group_rate_period_ms: {type: integer, format: int64}
        group_rate_burst: {type: integer, format: int64}
        group_budget: {type: integer, format: int64}
        group_budget_period_ms: {type: integer, format: int64}
        group_budget_burst: {type: integer, format: int64}
        grants_immediate: {type: integer, format: int64, description: "This and the next counters start when the semaphore is created."}
        grants_waited: {type: integer, format: int64}
        refused: {type: integer, format: int64}
        wait_timeouts: {type: integer, format: int64}
        releases: {type: integer, format: int64}
        renewals: {type: integer, format: int64}
        expirations: {type: integer, format: int64}
        reconciled: {type: integer, format: int64}
        wait_ms_total: {type: integer, format: int64}
        held_ms_total: {type: integer, format: int64}
        cost_total: {type: integer, format: int64, description: "Costs that were charged to the budget. A refund lowers it."}
    Holder:
      type: object
      required: [holder, token, slot, permits, remaining_ms, held_ms, label, group, cost, slots]
      properties:
        holder: {type: string}
        token: {type: integer, format: int64}
        slot: {type: integer, format: int64, description: "The lowest slot, or -1."}
        slots: {type: array, items: {$ref: "#/components/schemas/SlotRange"}}
        permits: {type: integer, format: int64}
        remaining_ms: {type: integer, format: int64, description: "Until the lease expires, or -1 if it never does."}
        held_ms: {type: integer, format: int64}
        label: {type: string}
        group: {type: string}
        cost: {type: integer, format: int64, description: "The estimate."}
    Waiter:
      type: object
      required: [holder, permits, waited_ms, remaining_ms, label, group, priority_ms, cost]
      properties:
        holder: {type: string}
        permits: {type: integer, format: int64}
        waited_ms: {type: integer, format: int64}
        remaining_ms: {type: integer, format: int64, description: "Until the wait times out."}
        label: {type: string}
        group: {type: string}
        priority_ms: {type: integer, format: int64}
        cost: {type: integer, format: int64, description: "The estimate."}
    Group:
      type: object
      required: [group, in_use, waiters, limit, weight, wait_reason, paused_ms, next_start_ms,
        rate, rate_period_ms, rate_burst, budget, budget_period_ms, budget_burst, budget_available, own_limit, own_rate, own_budget]
      properties:
        group: {type: string}
        in_use: {type: integer, format: int64}
        waiters: {type: integer, format: int64}
        limit: {type: integer, format: int64, description: "-1 for none."}
        weight: {type: integer, format: int64}
        wait_reason: {$ref: "#/components/schemas/WaitReason"}
        paused_ms: {type: integer, format: int64, description: "This and the next fields are as in Semaphore, but for the pause, rate and budget of the group."}
        next_start_ms: {type: integer, format: int64}
        rate: {type: integer, format: int64}
        rate_period_ms: {type: integer, format: int64}
        rate_burst: {type: integer, format: int64}
        budget: {type: integer, format: int64}
        budget_period_ms: {type: integer, format: int64}
        budget_burst: {type: integer, format: int64}
        budget_available: {type: integer, format: int64}
        own_limit: {type: integer, format: int64, description: "The limit in the group's override, or -1."}
        own_rate: {type: integer, format: int64, description: "The same as rate if that is in the group's override, or else -1."}
        own_budget: {type: integer, format: int64, description: "Likewise for budget."}
    WaitReason:
      type: string
      description: "The limit that is in the way: capacity, group_limit, group_rate, group_budget, rate, budget or pause. Without waiters, none."
    Node:
      type: object
      required: [id, label, address, role, voter, self, applied_index, reachable, version, uptime_ms, lag]
      properties:
        id: {type: string}
        label: {type: string}
        address: {type: string}
        role: {type: string, description: "leader, follower, candidate, unreachable or unknown."}
        voter: {type: boolean}
        self: {type: boolean}
        applied_index: {type: integer, format: int64, description: "-1 if unknown."}
        reachable: {type: boolean, description: "It runs, and its role is neither unreachable nor unknown."}
        version: {type: string, description: "Empty if unknown."}
        uptime_ms: {type: integer, format: int64, nullable: true, description: "Null unless it is reachable."}
        lag: {type: integer, format: int64, nullable: true, description: "Log entries that it is behind the leader. Null if unknown."}
    History:
      type: object
      required: [recording, interval_ms, since_ms, now_ms, samples, events, all_events]
      properties:
        recording:
          type: string
          description: >-
            "on" if this server samples the semaphore. Otherwise the reason: "off" (--history-interval or --metrics-limit
            is 0), "no_match" (--metrics-match excludes it), "limit" (--metrics-limit is reached; a busy semaphore soon
            replaces an idle one), or "not_found" (it is deleted, or so new that the next sample will find it).
        interval_ms: {type: integer, format: int64, description: "Between two samples. A longer distance is a gap, in which the server could not read the semaphore."}
        since_ms: {type: integer, format: int64, description: "When this server began to record, as Unix time."}
        now_ms: {type: integer, format: int64, description: "The server's clock, as Unix time."}
        samples: {type: array, items: {$ref: "#/components/schemas/Sample"}, description: "The last 360, oldest first."}
        events: {type: array, items: {$ref: "#/components/schemas/Event"}, description: "The last 10 of each type, oldest first."}
        omitted_events:
          type: object
          additionalProperties: {type: integer, format: int64}
          description: For each type, how many older events were dropped. Absent if none was.
        all_events: {type: boolean, description: "False if there is a missed_ms."}
        missed_ms:
          type: integer
          format: int64
          description: >-
            In Redis mode, the servers send each other their events, and those messages can be lost. This is the Unix time
            up to which events may be missing. Absent if the server has seen no sign of that.
        heaviest_groups:
          type: array
          items: {$ref: "#/components/schemas/GroupTally"}
          description: >-
            Up to 20 groups with what they have used in the last hour, by their share of the cost or of the time held.
            Absent without sem.groups, and in Redis mode.
        groups_overflow: {type: boolean, description: "True if the server had more groups in that hour than --metrics-limit, so that some may be missing."}
    GroupTally:
      type: object
      required: [group, grants, refused, wait_timeouts, wait_ms, held_ms, cost]
      properties:
        group: {type: string}
        grants: {type: number}
        refused: {type: number, description: "Requests that got no permit, and did not wait."}
        wait_timeouts: {type: number}
        wait_ms: {type: number, description: "Of all waits that have ended."}
        held_ms: {type: number, description: "Of all grants that have ended."}
        cost: {type: number, description: "Of all grants that have ended."}
    Sample:
      type: object
      required: [time_ms, capacity, in_use, waiters, grants_per_second, cost_per_second, wait_ms]
      properties:
        time_ms: {type: integer, format: int64, description: "Unix time, a multiple of interval_ms."}
        capacity: {type: integer, format: int64}
        in_use: {type: integer, format: int64}
        waiters: {type: integer, format: int64}
        grants_per_second: {type: number, nullable: true, description: "Since the previous sample. Null in the first sample, and after a gap."}
        cost_per_second: {type: number, nullable: true, description: "What budgets were charged since then, less the refunds, and at least 0. Null like grants_per_second."}
        wait_ms: {type: number, nullable: true, description: "Mean wait of the requests that were granted or stopped waiting since then. An immediate grant counts as 0. Null like grants_per_second."}
    Event:
      type: object
      required: [time_ms, type]
      description: Fields that do not apply are absent. A text of more than 128 bytes is cut, and ends in "…".
      properties:
        time_ms: {type: integer, format: int64, description: "Unix time, on the clock of the leader or of Redis."}
        type:
          type: string
          description: >-
            expired, released (by force), created, resized, client_capacity (the effect of an acquire's capacity),
            group_changed, paused (also for a resume), deleted, restored (from a backup; only the latest), or
            redis_restored (after Redis has lost data).
        user: {type: string, description: "Who sent the command."}
        group: {type: string, description: "The holder's group, or the group that was changed or paused, which can be the empty one. Events about a group need the permission for SEM.GROUPS."}
        holder: {type: string, description: "This and the next four fields describe the grant that has ended, or the client whose capacity applies. They need the permission for SEM.HOLDERS, or with waiting for SEM.WAITERS."}
        label: {type: string}
        token: {type: integer, format: int64}
        permits: {type: integer, format: int64}
        held_ms: {type: integer, format: int64, description: "Absent if it is unknown, as for a raw client."}
        lease_reason: {type: string, description: "With expired: max_hold if the grant had reached the maximum hold."}
        waiting: {type: boolean, description: "With client_capacity: the request was queued, and its lower capacity applies once it is next. If the capacity in changes rises instead, the request has left the queue without a grant."}
        paused_ms: {type: integer, format: int64, description: "The length of the pause. 0 means that it was ended."}
        changes:
          type: array
          description: With created, resized, client_capacity and group_changed.
          items:
            type: object
            required: [setting, from, to]
            properties:
              setting: {type: string, description: "A field of Semaphore or Group, such as capacity, lease_ms or limit."}
              from: {type: integer, format: int64, description: "-1 if it was off, or the semaphore is new."}
              to: {type: integer, format: int64, description: "-1 if it is off."}
