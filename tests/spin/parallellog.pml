/*
 * The parallel log write: cluster/internal/storage/parallellog.go, on top of Raft with three nodes.
 *
 * Each node takes any enabled step at any time. A step of two nodes is an RPC. README.md says what the model leaves
 * out. To see why a rule is needed, define its WITHOUT_ macro.
 */

#ifndef ENTRIES
#define ENTRIES 3 /* the longest log; 3 or 4 */
#define TERMS   3 /* the number of elections */
#endif

#define min(a, b) ((a) < (b) -> (a) : (b))

typedef Node {
  /* On disk. An entry is identified by its index and term, so the log holds only terms. log[0] is 0. */
  byte term;
  byte log[ENTRIES + 1];
  byte fsynced; /* only this much of the log survives a crash */

  /* In memory. */
  bool command[ENTRIES + 1]; /* whether an entry that is not fsynced is a command */
  byte last;                 /* Raft's last index */
  byte pending;              /* len(parallelLog.pending): the last entries, which wait for their fsync */
  byte commit;               /* Raft's commit index */
  bool leader;
}

Node node[3];
byte elections;
byte visible[ENTRIES + 1]; /* the entries on which some node has acted, or 0 */
byte i; /* the index of all loops; 0 between steps, so that it adds no states */

#define self         node[_pid]
#define nextNode     ((_pid + 1) % 3)
#define otherNode    ((_pid + 2) % 3)
#define lastTerm(n)  n.log[n.last]
#define settled(n)   (n.last - n.pending) /* the last index for which waitFsynced returns */

/* The assertions. */
bool durable = true;       /* a visible entry is on a majority of disks, and stays there */
bool promises_kept = true; /* a node votes and acknowledges only with entries that are on its disk */

#define onDisk(n, index) (node[n].fsynced >= index && node[n].log[index] == visible[index] -> 1 : 0)

inline checkDurable() {
  for (i : 1 .. ENTRIES) {
    durable = visible[i] == 0 || onDisk(0, i) + onDisk(1, i) + onDisk(2, i) >= 2;
    assert(durable)
  }
  i = 0
}

/* Rule 1: stateMachine.ApplyBatch calls BeforeApply, and WithSafeCommit calls LimitCommit. */
#ifdef WITHOUT_RULE_1_APPLY
#define mayApply(index) true
#else
#define mayApply(index) (index <= settled(self))
#endif

#ifdef WITHOUT_RULE_1_COMMIT
#define limitCommit self.commit
#else
#define limitCommit min(self.commit, settled(self))
#endif

/* WithSafeCommit also stops the commit index at the end of the request. hashicorp/raft would go on to the end of the log. */
#ifdef WITHOUT_SAFE_COMMIT
#define safeCommit(peer, index) min(limitCommit, peer.last)
#else
#define safeCommit(peer, index) min(limitCommit, index)
#endif

/* Rule 2: stableStore.SetUint64. */
#ifdef WITHOUT_RULE_2
#define mayChangeTerm(n) true
#else
#define mayChangeTerm(n) (n.pending == 0)
#endif

inline truncate(n, index) {
  do
  :: n.last > index ->
     n.log[n.last] = 0;
     n.command[n.last] = false;
     n.last--
  :: else -> break
  od;
  n.fsynced = min(n.fsynced, index)
}

/* parallelLog.StoreLogs, when enqueue has queued the entry. */
inline storeInBackground(isCommand) {
  self.last++;
  self.log[self.last] = self.term;
  self.command[self.last] = isCommand;
  self.pending++;
  printf("node %d appends entry %d, and has not fsynced it\n", _pid, self.last)
}

/* parallelLog.StoreLogs otherwise. The caller has waited until nothing is pending. */
inline storeAndFsync(id, entry) {
  node[id].last++;
  node[id].log[node[id].last] = entry;
  node[id].fsynced = node[id].last;
  printf("node %d stores and fsyncs entry %d\n", id, node[id].last)
}

/* Raft's electSelf and requestVote. One vote besides its own makes a node the leader. */
inline elect(voter) {
  d_step {
    !self.leader && elections < TERMS && mayChangeTerm(self) && mayChangeTerm(node[voter]) &&
    (elections > 0 || _pid == 0 && voter == 1) && /* the nodes start out alike, so one first election stands for all */
    (lastTerm(self) > lastTerm(node[voter]) || lastTerm(self) == lastTerm(node[voter]) && self.last >= node[voter].last) ->
    elections++;
    printf("node %d wins term %d with the vote of node %d\n", _pid, elections, voter);
    self.term = elections;
    self.leader = true;
    node[voter].term = elections;
    node[voter].leader = false;

    promises_kept = self.fsynced == self.last && node[voter].fsynced == node[voter].last;
    assert(promises_kept)
  }
}

/* Raft's appendEntries with the entry at index. A follower that lacks the entry must wait in DeleteRange and StoreLogs. */
#define peer node[to]
inline replicate(to, index) {
  d_step {
    self.leader && index <= self.last &&
    (peer.term == self.term || peer.term < self.term && mayChangeTerm(peer)) &&
    peer.log[index - 1] == self.log[index - 1] &&
    (peer.log[index] == self.log[index] || peer.pending == 0) ->
    printf("node %d sends entry %d to node %d\n", _pid, index, to);
    peer.term = self.term;
    peer.leader = false;
    if
    :: peer.log[index] != self.log[index] ->
       truncate(peer, index - 1);
       storeAndFsync(to, self.log[index])
    :: else
    fi;
    if
    :: safeCommit(peer, index) > peer.commit ->
       peer.commit = safeCommit(peer, index);
       printf("node %d hears that entry %d is committed\n", to, peer.commit)
    :: else
    fi;

    promises_kept = peer.fsynced >= index;
    assert(promises_kept);
    checkDurable()
  }

  /* Raft counts the leader as the second copy, whether or not it has fsynced the entry. */
  if
  :: self.log[index] == self.term && index > self.commit ->
     self.commit = index;
     printf("node %d commits entry %d\n", _pid, index)
  :: true /* the reply is lost, or changes nothing */
  fi
}

active [3] proctype server() {
end:
  do
  :: elect(nextNode)
  :: elect(otherNode)

  :: atomic { replicate(nextNode, 1) }
  :: atomic { replicate(otherNode, 1) }
  :: atomic { replicate(nextNode, 2) }
  :: atomic { replicate(otherNode, 2) }
  :: atomic { replicate(nextNode, 3) }
  :: atomic { replicate(otherNode, 3) }
#if ENTRIES > 3
  :: atomic { replicate(nextNode, 4) }
  :: atomic { replicate(otherNode, 4) }
#endif

  /* The leader appends a command. The first entry of a term is never one, but Raft's no-op. */
  :: d_step { self.leader && self.last < ENTRIES && lastTerm(self) == self.term -> storeInBackground(true) }

  /* It appends a no-op or a barrier (rule 3). */
#ifdef WITHOUT_RULE_3
  :: d_step { self.leader && self.last < ENTRIES -> storeInBackground(false) }
#else
  :: d_step { self.leader && self.last < ENTRIES && self.pending == 0 -> storeAndFsync(_pid, self.term) }
#endif

  /* fsyncLoop writes an entry. A failed attempt changes nothing, because the entry stays pending (rule 4). */
  :: d_step {
       self.pending > 0 ->
       self.pending--;
       self.fsynced++;
       printf("node %d fsyncs entry %d\n", _pid, self.fsynced);
       self.command[self.fsynced] = false
     }
#ifdef WITHOUT_RULE_4
  :: d_step {
       self.pending > 0 ->
       printf("node %d fails to fsync, and drops its pending entries\n", _pid);
       self.pending = 0
     }
#endif

  /* The node acts on its committed entries. Only commands pass through the state machine, which can make them wait. */
  :: d_step {
       self.commit > 0 ->
       for (i : 1 .. self.commit) {
         if
         :: !self.command[i] || mayApply(i) ->
            printf("node %d acts on entry %d of term %d\n", _pid, i, self.log[i]);
            durable = visible[i] == 0 || visible[i] == self.log[i];
            assert(durable);
            visible[i] = self.log[i]
         :: else
         fi
       }
       checkDurable()
     }

  /* The leader steps down, after a failed fsync or without a quorum. Its entries stay pending. */
  :: d_step {
       self.leader ->
       printf("node %d steps down\n", _pid);
       self.leader = false
     }

  /* The node crashes and restarts. parallelLog.stop, which discards the pending entries, ends in the same way. */
  :: d_step {
       printf("node %d crashes\n", _pid);
       truncate(self, self.fsynced);
       self.pending = 0;
       self.commit = 0;
       self.leader = false
     }
  od
}
