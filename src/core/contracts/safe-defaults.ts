/** A behaviour that `compatibility: '0.5'` selects. */
export interface SafeDefault {
  /** The blocks that it concerns, named as on the client. Empty if it concerns every program. */
  readonly blocks: readonly string[]
  readonly '0.4': string
  /** `doctor` shows this sentence alone. */
  readonly '0.5': string
}

/** Blocks that store their keys under another block's name. */
export const storedWith: Readonly<Record<string, string>> = { workflows: 'transactions', calls: 'discovery' }

/** The table in docs/operations/upgrades.md is checked against these. */
export const safeDefaults = {
  'unknown-options': {
    blocks: [],
    '0.4': 'Many calls ignore an unknown option, or only warn of it.',
    '0.5': 'Every call refuses an unknown option, before it changes anything.',
  },
  'new-options': {
    blocks: [],
    '0.4': "Many calls ignore `timeout` and other new names for durations, such as a queue's `keepFor`.",
    '0.5': "A call's `timeout` applies, as do other new names for durations, such as a queue's `keepFor`.",
  },
  'kept-dates': {
    blocks: [],
    '0.4':
      'A `Date` comes back as text, unless `keepDates` covers its block. A `Buffer` comes back as a plain object.',
    '0.5': 'A `Date` or `Buffer` that you store or send comes back with its type.',
  },
  'lost-values': {
    blocks: [],
    '0.4': 'A job, message or input with a `NaN`, `Error` or `Map` loses that part, with a warning.',
    '0.5': 'A job, message or input with a `NaN`, `Error` or `Map` is refused.',
  },
  'max-outage': {
    blocks: ['queues', 'transactions', 'actors', 'cron'],
    '0.4': 'Running work is repeated after 3 to 9 s without the store, unless you set `maxOutage`.',
    '0.5':
      "Running work outlasts 30 s without the store (`maxOutage`), so a crashed process's work waits up to 65 s.",
  },
  'sql-schema': {
    blocks: ['transactions'],
    '0.4': "Althing's tables in your PostgreSQL database go to `public`, unless you set `schema`.",
    '0.5':
      "Althing's new tables in your PostgreSQL database go to the schema `althing`, where migrations leave them alone.",
  },
  'close-waits': {
    blocks: ['queues', 'topics', 'bus', 'compute'],
    '0.4': 'The `close()` of some workers interrupts their handlers, or does not wait for them.',
    '0.5': "A worker's `close()` waits for its running handlers.",
  },
  'unknown-names': {
    blocks: [],
    '0.4': 'Some commands succeed on a name that does not exist.',
    '0.5': 'A command that changes a named thing fails with `not-found` if there is none.',
  },
  'doctor-causes': {
    blocks: [],
    '0.4': '`doctor --json` also warns of each block that lacks a guarantee.',
    '0.5': '`doctor --json` has one warning for all missing guarantees.',
  },
  'step-retries': {
    blocks: ['workflows'],
    '0.4': 'A workflow step makes 3 attempts within a second.',
    '0.5': 'A workflow step makes 10 attempts over at least four minutes.',
  },
  'abort-on-cancel': {
    blocks: ['workflows'],
    '0.4': "`cancel` reaches a workflow's running step at its next heartbeat.",
    '0.5':
      "`cancel` reaches a workflow's running steps and children within a second. A step with a compensation may first run for 10 s.",
  },
  'workflow-deadlocks': {
    blocks: ['workflows'],
    '0.4': "A deadlock of workflows' locks lasts until a wait times out.",
    '0.5': "A deadlock of workflows' locks fails one of the waits early.",
  },
  'unjoined-signal': {
    blocks: ['workflows'],
    '0.4': 'A `signal` that cannot join its `transaction` warns, and is sent at once.',
    '0.5': "A workflow's `signal` fails if it cannot join its `transaction`.",
  },
  'workflow-retention': {
    blocks: ['workflows'],
    '0.4': 'An ended workflow and its id are kept for a day.',
    '0.5': 'An ended workflow and its id are kept for 7 days.',
  },
  'child-ids': {
    blocks: ['workflows'],
    '0.4': 'After a `restart`, the `id` of a completed child is still taken.',
    '0.5': "A workflow's `restart` runs a completed child again, even if it has a fixed `id`.",
  },
  'ordered-ids': {
    blocks: ['workflows'],
    '0.4': "A workflow's generated id is wholly random.",
    '0.5': "A workflow's generated id begins with its start time, so a large store writes less.",
  },
  'failed-runs': {
    blocks: ['workflows'],
    '0.4': 'A failed workflow ignores `cancel` and late signals.',
    '0.5':
      'A failed workflow can be cancelled, notes late signals for `resume`, shows in `doctor`, and is not replaced by `signalWithStart`.',
  },
  'test-clock': {
    blocks: ['workflows'],
    '0.4': "A workflow test's clock moves only workflows. It frees their ids, but deletes no record.",
    '0.5':
      "A workflow test's clock moves every block: also jobs, schedules, actors' timers, rate limits and expiry.",
  },
  'throwing-tells': {
    blocks: ['actors'],
    '0.4':
      'A tell that throws is retried only if its type sets `retry` or `timeout`. With `onThrow: false` it is discarded.',
    '0.5': 'A tell that throws is retried, and becomes a dead letter after its last attempt.',
  },
  'call-cycles': {
    blocks: ['actors'],
    '0.4': 'Actors that await each other wait for a timeout, unless you set `failCycles`.',
    '0.5': 'A call that closes a cycle of actors fails after about 12 s, and names the cycle.',
  },
  'call-keys': {
    blocks: ['actors'],
    '0.4':
      "An actor call's `key` lasts about a minute, unless you set `keepKey`, `keepKeysFor` or `timeout`.",
    '0.5': "An actor call's `key` lasts a day.",
  },
  'remote-reject': {
    blocks: ['actors'],
    '0.4': "An actor's `reject` or `retryAfter` reaches only callers in its own process.",
    '0.5': "An actor's `reject` or `retryAfter` also reaches a job or step in another process.",
  },
  'start-wait': {
    blocks: ['actors'],
    '0.4': "Signals and results wait for an actor's undelivered start only if it has `onEnd`.",
    '0.5': 'Signals and results wait up to 5 s for a start that an actor has committed.',
  },
  'effect-delay': {
    blocks: ['actors'],
    '0.4': "The `delay` of an actor's job starts when the job reaches its queue.",
    '0.5': "The `delay` of an actor's job starts at `addJob`, also if its dead letter is replayed later.",
  },
  'pending-stops': {
    blocks: ['actors'],
    '0.4':
      'A stop reaches work that an actor has just started only in a process that has opened the actor type.',
    '0.5':
      '`cancel`, `terminate` and `erase` reach work that an actor has just started, from any client without a role.',
  },
  'read-only-lists': {
    blocks: ['actors'],
    '0.4': "An actor's read-only method may see list items that are newer than its state.",
    '0.5': "An actor's read-only method sees no list item that is newer than its state.",
  },
  'refusal-wait': {
    blocks: ['queues', 'workflows', 'actors', 'compute', 'cron'],
    '0.4': 'A refusal by a circuit breaker, rate limit or bulkhead uses up an attempt.',
    '0.5':
      'Work that a circuit breaker, rate limit or bulkhead refuses waits for up to a day, and uses up no attempt.',
  },
  'job-attempts': {
    blocks: ['queues'],
    '0.4': 'A job has 3 attempts, which end within 3 s.',
    '0.5': 'A job has 10 attempts, which span at least four minutes.',
  },
  'sized-claims': {
    blocks: ['queues'],
    '0.4': 'A worker claims jobs only for its free handlers, unless you set `prefetch`.',
    '0.5':
      'A worker claims the jobs that it can start within about 100 ms. A crash sends no unstarted job to the dead-letter queue.',
  },
  'replay-time': {
    blocks: ['queues'],
    '0.4': 'A replayed job counts as added at the replay.',
    '0.5': 'A replayed job keeps the time at which it was first added.',
  },
  'local-limits': {
    blocks: ['resilience'],
    '0.4': 'Operators can change a limiter only if it is `shared`, and cannot list or reset one.',
    '0.5': 'Operators can see, change and reset every rate limiter.',
  },
  'policy-reject': {
    blocks: ['resilience'],
    '0.4': 'A policy retries `reject` and `retryAfter` like any other error.',
    '0.5':
      'A policy passes `reject` and `retryAfter` on without retrying, and `reject` opens no circuit breaker.',
  },
  'policy-statuses': {
    blocks: ['resilience'],
    '0.4': 'A policy retries every error of an HTTP client, and takes every `Response` for a success.',
    '0.5':
      'A policy takes a 5xx `Response` for a failure. It neither retries nor counts errors with a 4xx status, except 408 and 429.',
  },
  'step-response': {
    blocks: ['workflows'],
    '0.4': 'A `Response` that a step returns becomes `{}`.',
    '0.5': 'A `Response` that a step returns keeps its `ok` and `status`.',
  },
  'failed-response': {
    blocks: ['queues', 'workflows', 'cron'],
    '0.4': 'A job, step or cron run that returns a `Response` succeeds, whatever its status.',
    '0.5':
      'A job, step or cron run that returns a `Response` with an error status fails. It is retried after 5xx, 408 and 429.',
  },
  'parked-retries': {
    blocks: ['workflows'],
    '0.4': 'A compensation or irreversible step stops after 25 failures, until an operator retries it.',
    '0.5':
      'A compensation or irreversible step is still retried every few minutes after it has parked its run.',
  },
  'sql-constraints': {
    blocks: ['workflows'],
    '0.4': "A workflow's SQL transaction is retried when it violates a constraint.",
    '0.5':
      "A workflow's SQL transaction fails at once when it violates a constraint, such as a unique index.",
  },
  'cancelled-ids': {
    blocks: ['queues'],
    '0.4': "A cancelled job's id stays taken for ten minutes after its `add`.",
    '0.5': '`add` replaces a cancelled job that has the same id.',
  },
  'race-losers': {
    blocks: ['workflows'],
    '0.4': 'A `waitFor` that has lost a `Promise.race` takes the next signal.',
    '0.5': 'A `waitFor` that has lost a `Promise.race` leaves the signal to the next wait.',
  },
  'cache-copies': {
    blocks: ['caches'],
    '0.4': "Callers share a cached object, so one caller's change reaches the others.",
    '0.5': 'Each caller gets its own copy of a cached value. A loaded class instance becomes a plain object.',
  },
  'file-parents': {
    blocks: ['files'],
    '0.4': 'Writing a file fails if its directory is missing, unless you set `parents`.',
    '0.5': 'Writing a file creates its missing directories.',
  },
  'truncated-uploads': {
    blocks: ['files'],
    '0.4': 'An upload that its multipart parser has cut short is stored as it is.',
    '0.5': 'An upload that its multipart parser has cut short fails with `too-large`.',
  },
  'task-backoff': {
    blocks: ['compute'],
    '0.4': 'A task obeys `retryAfter` only if you set `backoff`.',
    '0.5': 'A task always obeys `retryAfter`, and waits for its backoff even after a long run.',
  },
  'unchecked-topic': {
    blocks: ['topics'],
    '0.4': 'While the store is down, a topic begins in a separate log with a warning.',
    '0.5': 'While the store is down, no topic begins in a separate log, since it could hide messages.',
  },
  'cron-attempts': {
    blocks: ['cron'],
    '0.4': "Cron's `maxAttempts` does not retry a throw, and `attempts` does not repeat an interrupted run.",
    '0.5':
      'With `attempts`, `maxAttempts` or `backoff`, cron retries both a run that throws and one that a crash interrupts.',
  },
  'failing-route': {
    blocks: ['gateway', 'discovery', 'calls'],
    '0.4': 'Any five consecutive failures eject an instance.',
    '0.5': 'Failures of one route or one client do not eject an instance that serves the others.',
  },
  'cookie-first': {
    blocks: ['gateway'],
    '0.4': "A user's header or token outranks the gateway's sticky cookie.",
    '0.5':
      "The gateway's sticky cookie outranks headers and tokens, so a browser keeps its instance after login.",
  },
  'session-return': {
    blocks: ['gateway'],
    '0.4': "The gateway's `loadFactor` applies only to new sessions.",
    '0.5':
      "With the gateway's `loadFactor`, a new or restarted instance takes over its share of the sessions.",
  },
  'socket-io-polls': {
    blocks: ['gateway', 'discovery'],
    '0.4': "A draining instance loses socket.io's polling clients at once.",
    '0.5':
      "The gateway and `shutdown` keep socket.io's polling clients on a draining instance while it finishes.",
  },
  'mount-ids': {
    blocks: [],
    '0.4': "A traced Express route has its router's path as requested, such as `/shops/42`.",
    '0.5': 'In the path of a traced Express router, numbers and UUIDs become `:id`.',
  },
  'driver-spans': {
    blocks: [],
    '0.4': 'Calls of ioredis, node-redis and `mysql2` are not traced, unless you set `traces.pg`.',
    '0.5': 'With tracing on, calls of ioredis, node-redis and `mysql2` are spans.',
  },
  'http-traceparent': {
    blocks: [],
    '0.4': 'Only requests of `fetch` and undici carry the trace headers.',
    '0.5': 'With tracing on, requests of `node:http` carry the trace headers too, from Node.js 22.12 on.',
  },
  'connection-budget': {
    blocks: [],
    '0.4': 'A PostgreSQL client uses up to 6 connections (`maxConnections`), and 3 more for renewals.',
    '0.5': 'A PostgreSQL client uses up to 4 connections (`maxConnections`), renewals included.',
  },
  'pooler-polls': {
    blocks: ['queues', 'workflows'],
    '0.4': 'Behind a PostgreSQL transaction pooler, an idle worker polls every 50 ms.',
    '0.5': "Behind a PostgreSQL transaction pooler, a client's idle workers share one poll every 250 ms.",
  },
  'postgres-restarts': {
    blocks: [],
    '0.4':
      'Fencing tokens can repeat after a PostgreSQL snapshot is restored. Every restart of the server extends all leases.',
    '0.5':
      'Fencing tokens skip ahead when PostgreSQL restarts, so a restored snapshot repeats none. Restarts extend an unrenewed lease only once.',
  },
  'emptied-memorydb': {
    blocks: ['locks'],
    '0.4': 'If a store on MemoryDB is deleted, its clients continue with an empty one.',
    '0.5': 'If a store on MemoryDB is deleted, calls fail with `corrupt`, because its locks are lost.',
  },
} as const satisfies Record<string, SafeDefault>
