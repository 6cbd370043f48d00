/*
 * Leases of primaries: never do clients reach two nodes that take writes. Spin tries every order of events; `./holdfast test model` runs it.
 *
 * It follows the code: operations are activities/src/recovery.activities.ts, endpoint.activities.ts and lib/leases.ts; machines are
 * infra/src/providers/debian/scripts/lease.pl. Where one of them changes, this changes with it.
 *
 * GRANTOR   A replica grants the leases, and the role moves. With MACHINE the endpoint's own machine grants them, until a conversion.
 *           A former grantor goes on saying yes.
 * PROXY     Once the endpoint is on nodes, any node may run the proxy and the pool at any time: a former holder may not know that it is one.
 * LOCK      One operation runs at a time, by the cluster's stream. Each attempt of a step has a fencing token, higher than all before.
 *           All activities of the attempt share it, and so do their retries.
 * NETWORK   A command is answered, or it is late: carried out at any later time, or never. So is what a paused worker sends. A machine refuses
 *           lower tokens than the highest it has seen, which stands on its disk. Questions and answers are lost, or late.
 *           Left out: a late command to stop a server, which only takes a writer away.
 * TOKENS    Only the present token and earlier ones are told apart: late commands are carried out in any order and any number of times, until
 *           one of the present token is. That allows more than machines do, and keeps the search finite for any number of operations.
 * TIME      A tick passes for everybody at once, at any moment. LEASE is the longest that a lease really lasts, WAIT the shortest that the
 *           grantor really waits: how wrong clocks may run is in these numbers.
 *           Left out: who does not hear the answers gets no yes. So there are more leases here than there really are.
 * RESTARTS  Any machine restarts at any time, and loses what is not on its disk. Whoever does nothing for a while is paused, cut off or dead.
 *
 * Each option breaks one rule; it stands beside the rule, and Spin must find out.
 */
#ifndef N
#define N 2
#endif
#ifndef LEASE
#define LEASE 2
#endif
#ifdef SHORT_WAIT       /* the grantor waits shorter than a lease lasts */
#define WAIT (LEASE - 1)
#else
#define WAIT LEASE
#endif
#define ENDPOINT N      /* among the machines */
#define NOBODY (N + 1)

/* ---------------------------------------------------------------- commands that are on their way, as bits */
#define END 1
#define WAIVE 2
#define START 4
#define PROMOTE 8
#define GRANT(node) (16 << (node))
#define ANY_GRANT (7 * 16)
#define REQUIRE(grantor) (128 << (grantor))
#define ANY_REQUIRE (15 * 128)
short late[N + 1];      /* to each machine, under earlier tokens */
short present;          /* waivers and requirements to the primary, under the present token */

/* ---------------------------------------------------------------- the control plane. The first three are facts */
byte primary = 0;
byte grantor = NOBODY;  /* whose word lets a failover do without the primary's machine */
#ifdef MACHINE
bit on_nodes = 0;
#else
bit on_nodes = 1;
#endif
mtype = { idle, halting, outlasting, promoting };
mtype phase = idle;
byte required = NOBODY; /* the grantor whose `require` has succeeded under the present token; on the primary's disk */
byte unrecorded = NOBODY;   /* the grantor that a paused worker is about to record */
byte rest;              /* ticks until the last lease is over, as `end` has answered */

/* ---------------------------------------------------------------- nodes */
bit runs[N] = 1;        /* the server; also after a restart of its machine */
bit replaced[N + 1];    /* it takes writes although another was promoted after it: what it acknowledges is lost */
byte asks[N] = NOBODY;  /* its grantor; on the disk. NOBODY: it needs no lease */
bit has_key[N];         /* its key is the one that this grantor knows */
bit gate[N];            /* loaded in the kernel */
byte lease[N];          /* ticks left */
bit first[N];           /* a new gate lets answers out without a lease; here for any time, until a lease replaces that */
byte asked[N];          /* ticks left of the timer that was started before the question */
bit yes[N];             /* the answer is on its way */

/* ---------------------------------------------------------------- grantors: every machine */
byte grantee[N + 1] = NOBODY;   /* whom it answers yes; on the disk */
byte wait[N];           /* ticks until a node's last lease is surely over, as its grantor knows */
#ifdef NOTE_LATE        /* without the lock: it has decided to say yes, and `end` looks when the last one was before it is said */
bit decided[N];
#endif

/* ---------------------------------------------------------------- the rules */
#ifdef LATE_TIMER       /* a lease counts from the answer */
#define time_left(i) LEASE
#define in_time(i) 1
#else
#define time_left(i) asked[i]
#define in_time(i) (asked[i] > 0)
#endif

#ifdef NO_TOKENS        /* machines carry out whatever comes */
#define NEVER_REFUSED (~0)
#else
#define NEVER_REFUSED PROMOTE
#endif

/* What a machine refuses under the token of a `require` that has succeeded. */
#ifdef LATE_WAIVER      /* a waiver and a requirement share a token, and come in any order */
#define SETTLED ANY_REQUIRE
#elif defined(LATE_REQUIRE) /* so do requirements that name different grantors */
#define SETTLED WAIVE
#else
#define SETTLED (WAIVE | ANY_REQUIRE)
#endif

#ifdef NO_BOOT_GATE     /* a server may start before the gate is loaded */
#define gate_at_boot(i) 0
#else
#define gate_at_boot(i) (asks[i] != NOBODY)
#endif

#ifdef FORGETS          /* a restart of the grantor does not count as a yes */
#define WAIT_AT_BOOT 0
#else
#define WAIT_AT_BOOT WAIT
#endif

#ifdef TRUSTS_FIRST     /* `require` answers while the first time, which nobody granted, still runs */
#define is_required(i) 1
#else
#define is_required(i) (!first[i] && lease[i] > 0)
#endif

/* The gate lets the proxy and the pool of its own machine reach the server, so it has to stop their answers to clients. */
#define SERVER_PORT 1
#define PROXY_PORTS 2
#define POOL_PORT 4
#ifdef OPEN_PROXY       /* the gate lacks the proxy's ports */
#define PORTS_ON_NODES (SERVER_PORT | POOL_PORT)
#elif defined(OPEN_POOL)    /* the gate lacks the pool's port */
#define PORTS_ON_NODES (SERVER_PORT | PROXY_PORTS)
#else
#define PORTS_ON_NODES (SERVER_PORT | PROXY_PORTS | POOL_PORT)
#endif
#define listening (on_nodes -> SERVER_PORT | PROXY_PORTS | POOL_PORT : SERVER_PORT)
#define gated(i) (asks[i] == ENDPOINT -> SERVER_PORT : PORTS_ON_NODES)

#ifdef ANYWHERE         /* the primary may grant its own leases. That is safe, but no failover can then do without its machine */
#define may_grant(g) (on_nodes == (g != ENDPOINT))
#else
#define may_grant(g) (on_nodes == (g != ENDPOINT) && g != primary && !replaced[g])
#endif

/* ---------------------------------------------------------------- the checks */
#define serves(i) (runs[i] && (!gate[i] || lease[i] > 0 || first[i] || (listening & ~gated(i))))
#define is_granted(i) (has_key[i] && grantee[asks[i]] == i)
#define has_former_primary (replaced[0] || replaced[1] || replaced[N - 1])
#define is_out(i) (replaced[i] && !runs[i] && !late[i])    /* stopped for good: its leases do not matter */
hidden byte k;

/* Of two nodes that take writes, one was replaced. */
inline inspect() { for (k : 0 .. N - 1) { assert(!(replaced[k] && serves(k))) } skip }

#ifdef REACHES          /* must fail: twice the grantor moves without a waiver, and then a failover outlasts its lease */
byte story;
#define tell(condition, parity) story = ((condition) && story % 2 == parity -> story + 1 : story); assert(story < 4)
#else
#define tell(condition, parity) skip
#endif

/* ---------------------------------------------------------------- what machines do when told */
inline forget_leases(i) { lease[i] = 0; first[i] = 0; asked[i] = 0; yes[i] = 0 }
inline sees_token(m) { late[m] = late[m] & NEVER_REFUSED }

/* Only to shorten the search. A grantor that nobody asks or will ask is next used by a `grant` that is answered, which replaces all this. */
#define uses(i) (asks[i] == k || (late[i] & REQUIRE(k)))
inline forget_unused() {
  for (k : 0 .. N) {
    if
    :: uses(0) || uses(1) || uses(N - 1) || (present & REQUIRE(k)) || grantor == k
    :: else -> grantee[k] = NOBODY; late[k] = late[k] & ~(END | ANY_GRANT)
    fi
  }
  skip
}

inline waive(i) { printf("node %d needs no lease\n", i); asks[i] = NOBODY; has_key[i] = 0; gate[i] = 0; wait[i] = 0; forget_leases(i); inspect(); forget_unused() }
inline end_grants(g) { printf("machine %d grants no more leases\n", g); grantee[g] = NOBODY }
inline grant(g, i) {
  printf("machine %d grants leases to node %d\n", g, i);
  for (k : 0 .. N - 1) { has_key[k] = has_key[k] && (asks[k] != g || k == i) }
  grantee[g] = i
}

/* A requirement replaces the one before it, without a waiver between them. */
#define may_load(i, g) (!(asks[i] == g && has_key[i]) && grantee[g] == i)
inline load_gate(i, g) {
  printf("node %d loads the gate, and asks machine %d\n", i, g);
  tell(asks[i] != NOBODY && asks[i] != g, 0);
  asks[i] = g; has_key[i] = 1; gate[i] = 1; wait[i] = 0; forget_leases(i); first[i] = 1; inspect(); forget_unused()
}

#define is_done(g) (asks[primary] == g && is_granted(primary) && gate[primary] && is_required(primary))
inline settle(g) {
  printf("node %d serves during leases of machine %d alone\n", primary, g);
  sees_token(primary); required = g; present = present & ~(SETTLED | REQUIRE(g)); forget_unused()
}

/* ---------------------------------------------------------------- what happens at any time */
/* The program that asks for leases, the kernel, and the grantor's answers. A timer that is started before the grantor would say yes only shortens the lease. */
inline node(i) {
  if
  :: d_step { gate[i] && is_granted(i) && !is_out(i) && asked[i] < LEASE ->
       printf("node %d starts a timer and asks\n", i);
       asked[i] = LEASE; yes[i] = 0 }
#ifdef NOTE_LATE
  :: d_step { asked[i] > 0 && !yes[i] && !decided[i] && is_granted(i) -> decided[i] = 1 }
  :: d_step { decided[i] -> decided[i] = 0; wait[i] = WAIT; yes[i] = (asked[i] > 0) }
#else
  :: d_step { asked[i] > 0 && !yes[i] && is_granted(i) -> printf("node %d is answered yes\n", i); wait[i] = WAIT; yes[i] = 1 }
#endif
  :: d_step { yes[i] && in_time(i) ->
       printf("node %d has a lease\n", i);
       lease[i] = time_left(i); asked[i] = 0; yes[i] = 0; first[i] = 0; inspect() }
  :: d_step { lease[i] > 0 || first[i] || asked[i] > 0 ->
       printf("node %d restarts\n", i);
       forget_leases(i); gate[i] = gate_at_boot(i); inspect() }
  /* When no lease runs, this only makes a failover wait, which it may do anyway. */
  :: d_step { wait[i] > 0 && wait[i] != WAIT_AT_BOOT -> printf("the grantor of node %d restarts\n", i); wait[i] = WAIT_AT_BOOT }
  :: d_step { (late[i] & WAIVE) -> waive(i) }
  :: d_step { (late[i] & START) -> printf("node %d is started\n", i); runs[i] = 1; inspect() }
  :: d_step { (late[i] & PROMOTE) && i != primary -> printf("node %d is promoted late\n", i); replaced[i] = 1; runs[i] = 1; inspect() }
  fi
}

inline late_command(i, g) {
  if
  :: d_step { (late[g] & GRANT(i)) -> grant(g, i) }
  :: d_step { (late[i] & REQUIRE(g)) && may_load(i, g) -> load_gate(i, g) }
  fi
}

inline machine(g) {
  if
  :: d_step { (late[g] & END) -> end_grants(g) }
  :: late_command(0, g)
  :: late_command(1, g)
#if N > 2
  :: late_command(2, g)
#endif
  :: d_step { (present & REQUIRE(g)) && may_load(primary, g) -> sees_token(primary); load_gate(primary, g) }
  :: d_step { (present & REQUIRE(g)) && is_done(g) -> settle(g) }
  fi
}

#define less(x) x = (x > 0 -> x - 1 : 0)
inline tick() {
  printf("  tick\n");
  for (k : 0 .. N - 1) { less(lease[k]); less(asked[k]); less(wait[k]); yes[k] = yes[k] && in_time(k) }
  less(rest)
}

/* ---------------------------------------------------------------- the control plane */
#define send(command) present = present | ((command) & (required == NOBODY -> ~0 : ~SETTLED))
inline next_token() { late[primary] = late[primary] | present; present = 0; required = NOBODY }
inline count_on_nobody() { printf("fact: no lease\n"); grantor = NOBODY }

/*
 * `grantLeases`. It may fail anywhere; a retry, or the step's next activity, has the same token and may choose another grantor.
 * The fact that there is no lease comes first. After it the stream refuses a lease that a paused worker would record.
 */
inline grant_leases(g) {
  if
  :: d_step { phase == idle && may_grant(g) ->
#ifndef MOVES_LEASED    /* the grantor is changed while leases are counted on */
       if :: g != grantor -> count_on_nobody() :: else fi;
#endif
       sees_token(g); grant(g, primary); send(REQUIRE(g));
#ifdef FACT_FIRST       /* a failover counts on leases before the machine has said that it needs them */
       grantor = g;
#endif
       forget_unused() }
  /* `require` is answered in time. Where it changes the gate, the step above has done that part. */
  :: d_step { phase == idle && may_grant(g) && is_done(g) && (required == NOBODY || required == g) ->
       sees_token(g); settle(g); printf("fact: machine %d grants\n", g); grantor = g }
#ifdef LATE_FACT        /* the stream accepts a lease from a paused worker, although a later attempt has recorded that there is none */
  :: d_step { phase == idle && may_grant(g) && is_done(g) && required == NOBODY -> settle(g); unrecorded = g; next_token() }
  :: d_step { phase == idle && unrecorded == g -> printf("late fact: machine %d grants\n", g); grantor = g; unrecorded = NOBODY }
#endif
  /* `grant` is not answered. That matters only where a failover may end the grants. */
  :: d_step { phase == idle && g == grantor -> late[g] = late[g] | GRANT(primary) }
  fi
}

inline routing() {
  if
  :: d_step { phase == idle -> printf("a new token\n"); next_token() }
  /* `waiveLease`: no replica could take over, `require` has failed, or the grantor is lost. Nobody waits for its answer. */
  :: d_step { phase == idle ->
#ifndef WAIVE_FIRST     /* the machine needs no lease, and the facts still say so when the worker dies */
       count_on_nobody();
#endif
       send(WAIVE) }
  :: d_step { (present & WAIVE) -> sees_token(primary); present = present & ~WAIVE; waive(primary) }
  fi
}

/* A replica takes over; those that were replaced are not asked. */
inline promote(i) {
  d_step { phase == promoting && i != primary && !replaced[i] ->
    printf("node %d is promoted\n", i);
    sees_token(i); replaced[primary] = 1;
    if :: is_out(primary) -> forget_leases(primary); wait[primary] = 0; asks[primary] = NOBODY; has_key[primary] = 0; gate[primary] = 0 :: else fi;
    primary = i; count_on_nobody(); phase = idle; forget_unused();
#ifdef PROMOTED_LATE    /* a known limit: promotions are statements to the database, so a worker that was paused after its token was checked is not refused */
    late[i] = late[i] | PROMOTE;
#endif
    inspect() }
}

/* fail-over-cluster, and promote-node: the primary is stopped on its machine, or its lease is outlasted. */
inline failing_over() {
  if
  :: d_step { phase == idle ->
       next_token(); unrecorded = NOBODY; phase = halting;
       if :: grantor != NOBODY -> late[grantor] = late[grantor] | END :: else fi }
  :: d_step { phase == halting -> printf("node %d is stopped\n", primary); sees_token(primary); runs[primary] = 0; phase = promoting }
  :: d_step { phase == halting && grantor != NOBODY ->
       sees_token(grantor); end_grants(grantor); rest = (asks[primary] == grantor -> wait[primary] : 0); phase = outlasting }
#ifdef NO_WAIT          /* that the endpoint leads elsewhere is taken for enough */
  :: d_step { phase == halting && grantor != NOBODY -> phase = promoting }
#endif
  :: d_step { phase == outlasting && rest == 0 -> tell(1, 1); phase = promoting }
  :: promote(0)
  :: promote(1)
#if N > 2
  :: promote(2)
#endif
  /* Nobody can take over: it is undone, under a new token. */
  :: d_step { phase == halting || phase == outlasting || phase == promoting ->
       printf("the failover is undone\n");
#ifndef LEFT_ENDED      /* the primary is started again, and gets no leases */
       if :: grantor != NOBODY -> sees_token(grantor); grant(grantor, primary) :: else fi;
#endif
       if :: !runs[primary] -> late[primary] = late[primary] | START :: else fi;
       rest = 0; phase = idle }
  fi
}

/* repair-cluster: a former primary has come back, as the primary that it was. */
inline repairing(i) {
  d_step { phase == idle && replaced[i] ->
    next_token(); sees_token(i);
#ifndef WAIVE_RUNNING   /* its server runs when the gate is taken away */
    runs[i] = 0;
#endif
    waive(i); printf("node %d follows\n", i); replaced[i] = 0; runs[i] = 1 }
}

/* Operations on an endpoint that has a machine of its own. */
inline own_machine() {
  if
  /* replace-endpoint: the machine is lost. Another one knows nothing of the leases that it granted. */
  :: d_step { phase == idle && !on_nodes && grantee[ENDPOINT] != NOBODY ->
       printf("the endpoint has another machine\n");
#ifndef COUNTS_ON_LOST  /* the facts go on counting on leases */
       count_on_nobody();
#endif
       next_token(); sees_token(primary); waive(primary);
       for (k : 0 .. N - 1) { has_key[k] = 0; wait[k] = 0 }
       grantee[ENDPOINT] = NOBODY; late[ENDPOINT] = 0 }
  /* move-endpoint converts a cluster whose nodes all serve. The gate from before covers only the server's port. */
#ifdef CONVERTS
  :: d_step { phase == idle && !on_nodes && !has_former_primary ->
       printf("proxies may open on nodes\n");
#ifndef CONVERTS_LEASED /* a proxy opens on the primary while that gate is counted on */
       count_on_nobody();
#endif
       next_token(); on_nodes = 1 }
#endif
  fi
}

#define on_node(i) node(i) :: machine(i) :: grant_leases(i) :: repairing(i)
active proctype world() {
  do
  :: on_node(0)
  :: on_node(1)
#if N > 2
  :: on_node(2)
#endif
#ifdef MACHINE
  :: machine(ENDPOINT)
  :: grant_leases(ENDPOINT)
  :: own_machine()
#endif
  :: routing()
  :: failing_over()
  :: d_step { tick() }
#ifndef WRITERS_ONLY
  /* Between operations the primary is not shut out while its grantor lives. */
  :: d_step { phase == idle -> assert(!gate[primary] || is_granted(primary)) }
#endif
  od
}
