/*
 * Leases of primaries: never do clients reach two nodes that take writes. Spin tries every order of events; `./holdfast test model` runs it.
 *
 * It follows the code: operations are activities/src/recovery.activities.ts, endpoint.activities.ts and lib/leases.ts; machines are
 * infra/src/providers/debian/scripts/lease.pl. Where one of them changes, this changes with it.
 *
 * GRANTOR   A replica grants the leases, and the role moves. With MACHINE the endpoint's own machine grants them, until a conversion.
 *           A former grantor goes on saying yes. With TWO and three nodes, the primary may also ask BOTH others, and one yes suffices.
 *           Any routing may change between one grantor and two.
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
#define BOTH (N + 1)    /* in place of one grantor */
#define NOBODY (N + 2)
/* The machines, as bits, that node i asks if its grantor is s. */
#define machines(s, i) (s == BOTH -> 7 & ~(1 << i) : 1 << s)
#define names(s, i, g) (machines(s, i) & (1 << g))
#define for_grantors(s, action) for (j : 0 .. N) { if :: names(s, primary, j) -> action :: else fi }; skip

/* ---------------------------------------------------------------- commands that are on their way, as bits */
#define END 1
#define WAIVE 2
#define START 4
#define PROMOTE 8
#define GRANT(node) (16 << (node))
#define ANY_GRANT (7 * 16)
#define REQUIRE(grantor) (128 << (grantor))
#define ANY_REQUIRE (31 * 128)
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
mtype = { idle, halting, promoting };
mtype phase = idle;
byte required = NOBODY; /* the grantor whose `require` has succeeded under the present token; on the primary's disk */
byte unrecorded = NOBODY;   /* the grantor that a paused worker is about to record */
byte ended;             /* the grantors, as bits, that have answered `end` */
byte rest;              /* ticks until the last lease is over, as `end` has answered */

/* ---------------------------------------------------------------- nodes */
bit runs[N] = 1;        /* the server; also after a restart of its machine */
bit replaced[N + 1];    /* it takes writes although another was promoted after it: what it acknowledges is lost */
byte asks[N] = NOBODY;  /* its grantor; on the disk. NOBODY: it needs no lease */
byte keys[N];           /* the grantors, as bits, that know its key */
bit gate[N];            /* loaded in the kernel */
byte lease[N];          /* ticks left */
bit first[N];           /* a new gate lets answers out without a lease; here for any time, until a lease replaces that */
byte asked[N];          /* ticks left of the timer that was started before the question */
bit yes[N];             /* the answer is on its way */

/* ---------------------------------------------------------------- grantors: every machine */
byte grantee[N + 1] = NOBODY;   /* whom it answers yes; on the disk */
byte waits[2 * N];      /* ticks until a node's last lease is surely over, as its first and its second grantor know */
#define wait(i, g) waits[2 * i + (asks[i] == BOTH && g == (i + 2) % 3)]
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
#elif defined(LATE_SECOND)  /* so does a requirement that only adds a grantor */
#define SETTLED ((WAIVE | ANY_REQUIRE) & ~REQUIRE(BOTH))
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
#define may_grant(g) (on_nodes == (g != ENDPOINT) && g != primary && !(g == BOTH -> has_former_primary : replaced[g % BOTH]))
#endif

#ifdef MOVES_LEASED     /* the grantor is changed while leases are counted on */
#define is_change(g) 0
#elif defined(ADDS_LEASED)  /* the primary asks a second grantor that the facts do not name yet */
#define is_change(g) (g != grantor && g != BOTH)
#else
#define is_change(g) (g != grantor)
#endif

#ifdef ENDS_ONE         /* a failover ends the grants of one of two grantors, as an earlier release would if it read the fact as a lease */
#define has_ended (ended != 0)
#else
#define has_ended (ended == machines(grantor, primary))
#endif

#ifdef LAST_ANSWER      /* a failover waits as long as the grantor says that answers last */
#define longer(a, b) b
#else
#define longer(a, b) (a > b -> a : b)
#endif

/* ---------------------------------------------------------------- the checks */
#define serves(i) (runs[i] && (!gate[i] || lease[i] > 0 || first[i] || (listening & ~gated(i))))
#define grants(g, i) ((grantee[g] == i) << (g))
#define granting(i) (grants(0, i) | grants(1, i) | grants(N - 1, i) | grants(N, i))
#define is_granted(i) (keys[i] & granting(i))
#define is_granted_by_all(i) (is_granted(i) == machines(asks[i], i))
#define has_former_primary (replaced[0] || replaced[1] || replaced[N - 1])
#define is_out(i) (replaced[i] && !runs[i] && !late[i])    /* stopped for good: its leases do not matter */
#ifndef BFS             /* a breadth-first search allows no hidden variables */
hidden
#endif
byte j, k;

/* Of two nodes that take writes, one was replaced. */
inline inspect() { for (k : 0 .. N - 1) { assert(!(replaced[k] && serves(k))) } skip }

#ifdef REACHES          /* must fail: twice the grantor moves without a waiver, and then a failover outlasts its lease */
byte story;
#define tell(condition, parity) story = ((condition) && story % 2 == parity -> story + 1 : story); assert(story < 4)
#elif defined(REACHES_BOTH) /* must fail: a failover outlasts the leases of two grantors */
#define tell(condition, parity) assert(!(parity && grantor == BOTH && ended))
#else
#define tell(condition, parity) skip
#endif

/* ---------------------------------------------------------------- what machines do when told */
inline forget_leases(i) { lease[i] = 0; first[i] = 0; asked[i] = 0; yes[i] = 0 }
inline forget_waits(i) { waits[2 * i] = 0; waits[2 * i + 1] = 0 }
inline sees_token(m) { late[m] = late[m] & NEVER_REFUSED }

/* Only to shorten the search. A grantor that nobody asks or will ask is next used by a `grant` that is answered, which replaces all this. */
#define requires(commands, i) ((commands & REQUIRE(k)) || ((commands & REQUIRE(BOTH)) && names(BOTH, (i), k)))
#define uses(i) (names(asks[i], (i), k) || requires(late[i], i))
inline forget_unused() {
  for (k : 0 .. N) {
    if
    :: uses(0) || uses(1) || uses(N - 1) || requires(present, primary) || names(grantor, primary, k)
    :: else -> grantee[k] = NOBODY; late[k] = late[k] & ~(END | ANY_GRANT)
    fi
  }
  skip
}

inline waive(i) { printf("node %d needs no lease\n", i); asks[i] = NOBODY; keys[i] = 0; gate[i] = 0; forget_waits(i); forget_leases(i); inspect(); forget_unused() }
inline end_grants(g) { printf("machine %d grants no more leases\n", g); grantee[g] = NOBODY }
inline grant(g, i) {
  printf("machine %d grants leases to node %d\n", g, i);
  for (k : 0 .. N - 1) { keys[k] = (k == i -> keys[k] : keys[k] & ~(1 << g)) }
  grantee[g] = i
}

/* A requirement replaces the one before it, without a waiver between them. */
#define may_load(i, g) (!(asks[i] == g && keys[i] == machines(g, i)) && (granting(i) & machines(g, i)))
inline load_gate(i, g) {
  printf("node %d loads the gate, and asks machine %d\n", i, g);
  tell(asks[i] != NOBODY && asks[i] != g, 0);
  asks[i] = g; keys[i] = machines(g, i); gate[i] = 1; forget_waits(i); forget_leases(i); first[i] = 1; inspect(); forget_unused()
}

#define is_done(g) (asks[primary] == g && is_granted_by_all(primary) && gate[primary] && is_required(primary))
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
  :: d_step { decided[i] -> decided[i] = 0; waits[2 * i] = WAIT; yes[i] = (asked[i] > 0) }
#endif
  :: d_step { yes[i] && in_time(i) ->
       printf("node %d has a lease\n", i);
       lease[i] = time_left(i); asked[i] = 0; yes[i] = 0; first[i] = 0; inspect() }
  :: d_step { lease[i] > 0 || first[i] || asked[i] > 0 ->
       printf("node %d restarts\n", i);
       forget_leases(i); gate[i] = gate_at_boot(i); inspect() }
  :: d_step { (late[i] & WAIVE) -> waive(i) }
  :: d_step { (late[i] & START) -> printf("node %d is started\n", i); runs[i] = 1; inspect() }
  :: d_step { (late[i] & PROMOTE) && i != primary -> printf("node %d is promoted late\n", i); replaced[i] = 1; runs[i] = 1; inspect() }
  fi
}

/* Between node i and machine g. */
inline pair(i, g) {
  if
#ifndef NOTE_LATE
  :: d_step { asked[i] > 0 && (is_granted(i) & (1 << g)) && (!yes[i] || asks[i] == BOTH) ->
       printf("machine %d answers yes to node %d\n", g, i); wait(i, g) = WAIT; yes[i] = 1 }
#endif
  /* When no lease runs, this only makes a failover wait, which it may do anyway. */
  :: d_step { names(asks[i], i, g) && wait(i, g) > 0 && wait(i, g) != WAIT_AT_BOOT -> printf("machine %d restarts\n", g); wait(i, g) = WAIT_AT_BOOT }
  :: d_step { (late[g] & GRANT(i)) -> grant(g, i) }
  fi
}

inline machine(g) {
  if
  :: d_step { (late[g] & END) -> end_grants(g) }
  :: pair(0, g)
  :: pair(1, g)
#if N > 2
  :: pair(2, g)
#endif
  /* A failover's `end` is answered. */
  :: d_step { phase == halting && names(grantor, primary, g) && !(ended & (1 << g)) ->
       sees_token(g); end_grants(g); ended = ended | (1 << g);
       rest = longer(rest, (names(asks[primary], primary, g) -> wait(primary, g) : 0)) }
  /* Grantors are chosen by whether `grant` succeeds, before the facts change. */
  :: d_step { phase == idle && may_grant(g) -> sees_token(g); grant(g, primary); forget_unused() }
  /* `grant` is not answered. That matters only where a failover may end the grants. */
  :: d_step { phase == idle && names(grantor, primary, g) -> late[g] = late[g] | GRANT(primary) }
  fi
}

#define late_requirement(i, g) d_step { (late[i] & REQUIRE(g)) && may_load(i, g) -> load_gate(i, g) }
inline requirement(g) {
  if
  :: late_requirement(0, g)
  :: late_requirement(1, g)
#if N > 2
  :: late_requirement(2, g)
#endif
  :: d_step { (present & REQUIRE(g)) && may_load(primary, g) -> sees_token(primary); load_gate(primary, g) }
  :: d_step { (present & REQUIRE(g)) && is_done(g) -> settle(g) }
  fi
}

#define less(x) x = (x > 0 -> x - 1 : 0)
inline tick() {
  printf("  tick\n");
  for (k : 0 .. N - 1) { less(lease[k]); less(asked[k]); less(waits[2 * k]); less(waits[2 * k + 1]); yes[k] = yes[k] && in_time(k) }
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
#ifdef DROPS_EARLY      /* a lost grantor is taken from the facts while the primary still asks it */
       grantor = (grantor == BOTH -> g : grantor);
#endif
       if :: is_change(g) -> count_on_nobody() :: else fi;
       for_grantors(g, sees_token(j); grant(j, primary)); send(REQUIRE(g));
#ifdef FACT_FIRST       /* a failover counts on leases before the machine has said that it needs them */
       grantor = g;
#endif
       forget_unused() }
  /* `require` is answered in time. Where it changes the gate, the step above has done that part. */
  :: d_step { phase == idle && may_grant(g) && is_done(g) && (required == NOBODY || required == g) ->
       for_grantors(g, sees_token(j)); settle(g); printf("fact: machine %d grants\n", g); grantor = g }
#ifdef LATE_FACT        /* the stream accepts a lease from a paused worker, although a later attempt has recorded that there is none */
  :: d_step { phase == idle && may_grant(g) && is_done(g) && required == NOBODY -> settle(g); unrecorded = g; next_token() }
  :: d_step { phase == idle && unrecorded == g -> printf("late fact: machine %d grants\n", g); grantor = g; unrecorded = NOBODY }
#endif
  :: requirement(g)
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
    if :: is_out(primary) -> forget_leases(primary); forget_waits(primary); asks[primary] = NOBODY; keys[primary] = 0; gate[primary] = 0 :: else fi;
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
       for_grantors(grantor, late[j] = late[j] | END) }
  :: d_step { phase == halting -> printf("node %d is stopped\n", primary); sees_token(primary); runs[primary] = 0; ended = 0; rest = 0; phase = promoting }
#ifdef NO_WAIT          /* that the endpoint leads elsewhere is taken for enough */
  :: d_step { phase == halting && grantor != NOBODY -> phase = promoting }
#endif
  :: d_step { phase == halting && has_ended && rest == 0 -> tell(1, 1); ended = 0; phase = promoting }
  :: promote(0)
  :: promote(1)
#if N > 2
  :: promote(2)
#endif
  /* Nobody can take over: it is undone, under a new token. */
  :: d_step { phase == halting || phase == promoting ->
       printf("the failover is undone\n");
#ifdef LEFT_ONE_ENDED   /* only one of two grantors grants again */
       for_grantors((grantor == BOTH -> (primary + 1) % 3 : grantor), sees_token(j); grant(j, primary));
#elif !defined(LEFT_ENDED)  /* the primary is started again, and gets no leases */
       for_grantors(grantor, sees_token(j); grant(j, primary));
#endif
       if :: !runs[primary] -> late[primary] = late[primary] | START :: else fi;
       ended = 0; rest = 0; phase = idle }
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
       for (k : 0 .. N - 1) { keys[k] = 0; forget_waits(k) }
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
#ifdef TWO
  :: grant_leases(BOTH)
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
  /* Between operations the primary is not shut out while any one of its grantors lives. */
  :: d_step { phase == idle -> assert(!gate[primary] || is_granted_by_all(primary)) }
#endif
  od
}
