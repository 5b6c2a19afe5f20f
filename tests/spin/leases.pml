/*
 * Leases and slot fencing across leader changes: cluster/clock.go, fsm, client/lease.go, and the SQL of the fencing guide.
 *
 * Raft is taken as given: there is one log, and so one state machine. Time passes in ticks. Between any two steps, any
 * number of ticks can pass, which models slow networks and paused processes. README.md says what the model leaves
 * out. To see why a rule is needed, define its WITHOUT_ macro.
 */

#ifndef CLIENTS
#define CLIENTS 2
#define GRANTS  2 /* in the whole run */
#define TICKS   4 /* the highest reading of a clock */
#endif
#define SLOTS   2 /* the capacity */
#define LEASE   3 /* in ticks */

/* semaphore.LeaseMargin. It has to cover the drift, which is one tick here. */
#ifdef WITHOUT_MARGIN
#define MARGIN 0
#else
#define MARGIN 1
#endif

/* Whether to track the clock of an earlier leadership. With all rules it has no effect, and would only multiply the states. */
#if defined(WITHOUT_TERM_START) || defined(WITHOUT_STALE_CHECK)
#define TRACK_FORMER true
#else
#define TRACK_FORMER false
#endif

#define max(a, b) ((a) > (b) -> (a) : (b))

/* The leaders. */
byte clock;   /* the cluster's clock, as the leader reads it: leadership.clock.at */
byte former;  /* the same for an earlier leadership, whose clock still runs */
byte age;     /* the ticks since the last entry */
bool drifted; /* the servers' clocks have gained their tick on the clients' */

/* The state machine, with one semaphore. */
typedef Grant {
  byte holder;
  byte token;
  byte end;    /* on the cluster's clock; 0 if the slot is free */
  byte number; /* the true order of the grants; only the assertions use it */
}
Grant grant[SLOTS];
byte stateNow; /* State.now */
byte lastToken;
byte grants;

/* The clients. Their times count down to 0. */
mtype = { idle, sent, answered };
typedef Client {
  mtype request = idle;
  byte offer; /* what is left of the lease that the request would bring */
  byte trust; /* the time until lease.deadline */
  byte slot;
  byte token; /* 0 before the grant */
  byte number;
}
Client client[CLIENTS];

/* The database. */
byte fence[SLOTS];  /* the table of the fencing guide */
byte newest[SLOTS]; /* the number of the last grant that has written; only the assertions use it */

byte i; /* the index of all loops; 0 between steps, so that it adds no states */

#define self client[_pid]

/* The assertions. */
bool exclusive = true; /* clients that trust their leases have different slots, so there are at most SLOTS of them */
bool ordered = true;   /* once a holder has written, no earlier holder of its slot writes again */
bool accepted = true;  /* the database accepts the writes of a holder whose lease is live */

/* State.Apply for an entry that proposer.propose has stamped: advanceClocks, and then sweep and expireFor. */
inline applyEntry(stamp) {
  stateNow = max(stateNow, stamp);
  age = 0;
  printf("an entry with the clock %d is applied\n", stamp);
  for (i : 0 .. SLOTS - 1) {
    if
    :: grant[i].end <= stateNow ->
       grant[i].holder = 0;
       grant[i].token = 0;
       grant[i].end = 0;
       grant[i].number = 0
    :: else
    fi
  }
  i = 0
}

/* State.issue and startLease. The new holder gets the lowest free slot. wall is the leader's wall clock. */
inline issue(wall) {
#ifdef WITHOUT_TOKEN_COUNTER
  lastToken = wall;
#else
  lastToken = max(lastToken + 1, wall);
#endif
  grants++;
  self.slot = (grant[0].end == 0 -> 0 : 1);
  self.token = lastToken;
  self.number = grants;
  printf("client %d gets slot %d and token %d, until %d\n", _pid, self.slot, lastToken, stateNow + LEASE);
  grant[self.slot].holder = _pid;
  grant[self.slot].token = lastToken;
  grant[self.slot].end = stateNow + LEASE;
  grant[self.slot].number = grants
}

/* The state machine has a live grant for this client and its token. */
#define holds (grant[self.slot].end > 0 && grant[self.slot].holder == _pid && grant[self.slot].token == self.token)

/* An entry with this client's SEM.ACQUIRE, or SEM.RENEW once it has a token. Without a free slot, the request waits. */
inline serve(wall) {
  d_step {
    self.request == sent ->
    applyEntry(clock);
    if
    :: self.token == 0 && grants < GRANTS && (grant[0].end == 0 || grant[1].end == 0) ->
       issue(wall);
       self.request = answered
    :: self.token != 0 && holds ->
       printf("the lease of client %d is renewed until %d\n", _pid, stateNow + LEASE);
       grant[self.slot].end = stateNow + LEASE;
       self.request = answered
    :: else /* the client has lost its permit, but in the worst case does not hear of it */
    fi
  }
}

/* The row of the fence table that a write updates. */
#ifdef WITHOUT_SLOTS
#define row fence[0]
#else
#define row fence[self.slot]
#endif

#ifdef WITHOUT_TOKEN_CHECK
#define tokenPasses true
#else
#define tokenPasses (row <= self.token)
#endif

active [CLIENTS] proctype worker() {
end:
  do
  /* The client reads its clock before it sends the request: lease.start. */
  :: d_step {
       self.request == idle ->
       printf("client %d sends a request\n", _pid);
       self.request = sent;
       self.offer = LEASE - MARGIN
     }

  /* Each leader has its own wall clock, which may be behind that of the last one. */
  :: serve(1)
  :: serve(3)

  /* The reply arrives: acquisition.accept or renewer.recordSuccess. */
  :: d_step {
       self.request == answered ->
#ifdef WITHOUT_EARLY_START
       self.offer = LEASE - MARGIN;
#endif
       self.request = idle;
       self.trust = self.offer;
       printf("client %d gets its reply, and trusts its lease for %d ticks\n", _pid, self.trust);
       self.offer = 0;
       for (i : 0 .. CLIENTS - 1) {
         exclusive = i == _pid || self.trust == 0 || client[i].trust == 0 || client[i].slot != self.slot;
         assert(exclusive)
       }
       i = 0
     }

  /* The reply is lost. The retry of an acquire gets the same grant, which acquisition.run renews before it is used. */
  :: d_step {
       self.request == answered ->
       printf("the reply to client %d is lost\n", _pid);
       self.request = idle;
       self.offer = 0
     }

  /* A write reaches the database. The client may have checked its lease long ago, so trust does not matter. */
  :: d_step {
       self.token != 0 ->
       printf("client %d writes with token %d, and its row has %d\n", _pid, self.token, row);
       if
       :: tokenPasses ->
          ordered = self.number >= newest[self.slot];
          assert(ordered);
          row = self.token;
          newest[self.slot] = self.number
       :: else ->
          accepted = !holds;
          assert(accepted)
       fi
     }

  /* The client gives up its grant without a release, and starts again under a new holder ID. */
  :: d_step {
       self.token != 0 && grants < GRANTS ->
       printf("client %d starts again\n", _pid);
       self.request = idle;
       self.offer = 0;
       self.trust = 0;
       self.slot = 0;
       self.token = 0;
       self.number = 0
     }
  od
}

/* One tick passes for the clients, and the given number for the servers. */
inline tick(ticks) {
  clock = clock + ticks;
  printf("a tick passes, and the leader reads %d\n", clock);
  former = (TRACK_FORMER -> former + ticks : 0);
  age = age + ticks;
  for (i : 0 .. CLIENTS - 1) {
    client[i].offer = max(client[i].offer - 1, 0);
    client[i].trust = max(client[i].trust - 1, 0)
  }
  i = 0
}

/* The highest reading of any clock, now or after a leader change. TICKS limits it. */
#define highest max(max(clock, former), stateNow + age)

active proctype cluster() {
end:
  do
  :: d_step { highest + 1 <= TICKS -> tick(1) }
  :: d_step {
       highest + 2 <= TICKS && !drifted ->
       drifted = true;
       tick(2)
     }

  /* An entry without requests. */
  :: d_step { applyEntry(clock) }

  /*
   * A leadership starts: proposer.startTerm. Its node has applied its TermStart entry, and so all earlier ones. It
   * continues from the clockReading of the last entry. It may have applied that entry at once, or only now, as after a
   * restart or a snapshot.
   */
  :: atomic {
       if
       :: TRACK_FORMER -> former = clock
       :: true
       fi;
       clock = stateNow;
       do
       :: clock < stateNow + age -> clock++
       :: break
       od;
       printf("a new leader continues from %d\n", clock)
     }
#ifdef WITHOUT_TERM_START
  /* A node that has not applied the latest entries continues from those of an earlier leader. */
  :: d_step {
       clock = former;
       printf("a new leader continues from %d\n", clock)
     }
#endif
#ifdef WITHOUT_CLUSTER_CLOCK
  /* The new leader uses a clock of its own, which is ahead. */
  :: d_step {
       clock = TICKS;
       printf("a new leader reads %d\n", clock)
     }
#endif

  /* A node was deposed and elected again, and proposes an entry of its earlier leadership. State.Apply ignores it as stale. */
#ifdef WITHOUT_STALE_CHECK
  :: d_step { applyEntry(former) }
#endif
  od
}
