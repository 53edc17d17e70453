// Every behaviour that the `compatibility` setting selects (docs/decisions/0102-the-setting-names-a-release.md).
import type { Compatibility } from './world.ts'

export interface DifferenceRow {
  /** The first setting that selects the newer behaviour. */
  readonly since: Compatibility
  /** The blocks that it concerns, named as on the client. Absent if it may concern any program. */
  readonly blocks?: readonly string[]
  readonly before: string
  /** `doctor` shows this sentence alone. */
  readonly after: string
  /** The newer behaviour is also that of 0.1, so only the release before `since` has the older one. */
  readonly isReverted?: true
  /** A program without the setting gets the newer behaviour too. Only an older setting restores the other. */
  readonly isDefault?: true
}

/** Blocks that store their keys under another block's name. */
export const storedWith: Readonly<Record<string, string>> = { workflows: 'transactions', calls: 'discovery' }

/** Oldest release first. To add a row, write its entry here, and ask for it with `keeps`. */
export const differences = {
  'compensation-key': {
    since: '0.2',
    before: "A compensation gets its step's `key`.",
    after: "It gets its own `key`, and the step's as `stepKey`.",
  },
  'saga-errors': {
    since: '0.2',
    before: "Any error of a saga's function rolls the saga back.",
    after: 'A `TypeError` or the like suspends it until the code is fixed.',
  },
  'saga-replay': {
    since: '0.2',
    before: 'Saga code may add, remove or rename steps that a saga has passed.',
    after: 'Such a change parks the saga, unless `saga.patched` guards it.',
  },
  'repeated-signal': {
    since: '0.2',
    before: 'A repeated or late signal is dropped, and the call returns false.',
    after: 'It is queued, unless its `key` is a repeat.',
  },
  'large-integers': {
    since: '0.2',
    before: 'Integers beyond 2^53 from topics, RabbitMQ and service replies are numbers.',
    after: 'They are `bigint`s.',
  },
  'transaction-keys': {
    since: '0.2',
    before: 'Keys in the operations of a lock, job or task are byte strings.',
    after: 'They are text, stored as UTF-8.',
  },
  'handler-context': {
    since: '0.2',
    before: 'Handlers inherit the `AsyncLocalStorage` of the code that registered them.',
    after: 'They inherit none.',
  },
  'invalid-bytes': {
    since: '0.2',
    before: 'Map-reduce replaces bytes that do not decode.',
    after: 'It fails, unless you set `encoding` or `invalidBytes`.',
  },
  'max-ahead': {
    since: '0.2',
    before: "A stream source's `maxAhead` defaults to an hour.",
    after: 'It defaults to 0.',
  },
  'shed-load': {
    since: '0.2',
    before: "The middleware's `shedLoad` defaults to false.",
    after: 'It answers 503 under sustained overload.',
  },
  'health-while-loading': {
    since: '0.2',
    before: 'A node answers no probe until it has loaded its data.',
    after: '`/health` passes meanwhile, and `/ready` fails.',
  },
  'nats-sync': {
    since: '0.2',
    before: 'On NATS, a server that syncs makes any stream count as durable.',
    after: 'A stream in memory or with `persist_mode: async` needs `accept`.',
  },
  'plain-keys': {
    since: '0.2',
    before: 'A new Redis store keeps caches, limits and sessions where 0.1 clients share them.',
    after: 'It keeps them in plain keys, unless you set `plainKeys=false`.',
  },
  'jobs-max': {
    since: '0.2',
    before: "A queue's `jobsMax` defaults to 10,000.",
    after: 'It has no default.',
  },
  'job-order': {
    since: '0.2',
    before: 'Jobs are listed, replayed and purged in the order of their ids.',
    after: 'They come in queue order.',
  },
  'purge-records': {
    since: '0.2',
    before: 'Purging a queue without a worker keeps every cancellation record.',
    after: 'It keeps the newest 1,000.',
  },
  'bullmq-ids': {
    since: '0.2',
    before: '`althing/bullmq` gives jobs UUIDs.',
    after: 'It numbers the jobs of each queue.',
  },
  'bullmq-order': {
    since: '0.2',
    before: 'Its retried and delayed jobs keep their place.',
    after: 'They go to the back.',
  },
  'bullmq-fetch': {
    since: '0.2',
    before: 'Its `getNextJob` waits until a job comes.',
    after: 'It gives up after `drainDelay`.',
  },
  'bullmq-log': {
    since: '0.2',
    before: 'Its `log()` succeeds on a removed job.',
    after: 'It throws.',
  },
  'bullmq-schedulers': {
    since: '0.2',
    before:
      'Its schedulers use UTC and multiples of `every`. They have no delayed job, and native workers advance them too.',
    after: 'They follow BullMQ, and only its own workers advance them.',
  },
  'saga-limits': {
    since: '0.3',
    before: 'An exceeded limit, a misused call or a result that is not JSON fails the step or workflow.',
    after: 'It parks the workflow.',
  },
  'unread-start': {
    since: '0.3',
    before: 'A `signalWithStart` that the running workflow never reads is dropped.',
    after: 'It starts the next run.',
  },
  'step-stop': {
    since: '0.3',
    before: 'Nothing waits for a step that has timed out or lost a race, unless you set `stopTimeout`.',
    after: 'Retries and compensations wait for it to stop.',
  },
  'step-attempts': {
    since: '0.3',
    before: "A step's `retryAfter` with `counts: false` uses up an attempt.",
    after: 'It uses up none.',
  },
  'saga-drain': {
    since: '0.3',
    before: 'A drain lets running workflows continue until they end or wait.',
    after: 'It stops them between steps.',
  },
  'outbox-schema': {
    since: '0.3',
    before: "`outbox.add` uses the table that the transaction's `search_path` finds.",
    after: 'It uses the table that the outbox was opened on.',
  },
  'outbox-outage': {
    since: '0.3',
    before: "An outage of the receiver uses up a relay's `attempts`.",
    after: 'The relay retries until the receiver is back.',
  },
  'job-overrun': {
    since: '0.3',
    before: 'A job that has timed out is retried while its handler may still run.',
    after: 'The retry waits for the handler, for up to a minute.',
  },
  'load-wait': {
    since: '0.3',
    before: "A cache's `loadWait` defaults to 5 s, and an HTTP cache's to 10 s.",
    after: 'Both default to 5 minutes.',
  },
  'hand-over-timeout': {
    since: '0.3',
    before: "A topic consumer's `handOverTimeout` defaults to 30 s.",
    after: 'It defaults to 5 minutes.',
  },
  'peer-address': {
    since: '0.3',
    before: 'Actor hosts and compute workers listen on loopback by default.',
    after: 'They listen on the address through which they reach the store.',
  },
  'tell-retries': {
    since: '0.3',
    before:
      'Without `retry` or `timeout`, a tell whose actor cannot wake is retried every second. Any throw of its method discards it.',
    after: 'It becomes a dead letter after 10 attempts. `retryAfter` and `reject` apply to tells.',
  },
  'actor-stop': {
    since: '0.3',
    before: 'Without `timeout`, a stopping actor host gives its methods one `ttl`.',
    after: 'They get five, or the whole grace period.',
  },
  'session-drain': {
    since: '0.3',
    before: '`althing.drain()` without `grace` gives up on a session whose handler hangs.',
    after: 'It waits for the handler.',
  },
  'stream-drain': {
    since: '0.3',
    before: 'Stream jobs keep running after `althing.drain()`.',
    after: 'They commit and stop.',
  },
  'event-streams': {
    since: '0.3',
    before: '`shutdown` waits for no event stream.',
    after: 'It waits for those that answer a method other than GET.',
  },
  'gateway-grace': {
    since: '0.3',
    before: 'The `--grace` of the gateway and the sidecar defaults to 5 s.',
    after: 'It defaults to 25 s.',
  },
  'stale-reads': {
    since: '0.3',
    before: 'Single reads of `config` and `discovery` fail without a quorum.',
    after: 'They return the last known state, marked `stale`.',
  },
  'lossy-values': {
    since: '0.3',
    before: 'A job, message or input with a `NaN`, `Error` or `Map` is refused.',
    after: 'It is written as by `JSON.stringify`, with a warning, as in 0.1.',
    isReverted: true,
  },
  'window-slices': {
    since: '0.3',
    before: 'The `slices` of `streams.state` defaults to true.',
    after: 'It defaults to false, which gives whole windows, as in 0.1.',
    isReverted: true,
  },
  'redis-key-prefix': {
    since: '0.3',
    before: "A new Redis store ignores the client's `keyPrefix`.",
    after: 'Each `keyPrefix` gets its own store, unless you set `prefix`.',
  },
  'unknown-options': {
    since: '0.5',
    before: 'Many calls ignore an unknown option, or only warn of it.',
    after: 'Every call refuses an unknown option, before it changes anything.',
  },
  'new-options': {
    since: '0.5',
    before: "Many calls ignore `timeout` and other new names for durations, such as a queue's `keepFor`.",
    after: "A call's `timeout` applies, as do other new names for durations, such as a queue's `keepFor`.",
  },
  'kept-dates': {
    since: '0.5',
    before:
      'A `Date` comes back as text, unless `keepDates` covers its block. A `Buffer` comes back as a plain object.',
    after: 'A `Date` or `Buffer` that you store or send comes back with its type.',
  },
  'lost-values': {
    since: '0.5',
    before: 'A job, message or input with a `NaN`, `Error` or `Map` loses that part, with a warning.',
    after: 'A job, message or input with a `NaN`, `Error` or `Map` is refused.',
  },
  'max-outage': {
    since: '0.5',
    blocks: ['queues', 'transactions', 'actors', 'cron'],
    before: 'Running work is repeated after 3 to 9 s without the store, unless you set `maxOutage`.',
    after:
      "Running work outlasts 30 s without the store (`maxOutage`), so a crashed process's work waits up to 65 s.",
  },
  'sql-schema': {
    since: '0.5',
    blocks: ['transactions'],
    before: "Althing's tables in your PostgreSQL database go to `public`, unless you set `schema`.",
    after:
      "Althing's new tables in your PostgreSQL database go to the schema `althing`, where migrations leave them alone.",
  },
  'close-waits': {
    since: '0.5',
    blocks: ['queues', 'topics', 'bus', 'compute'],
    before: 'The `close()` of some workers interrupts their handlers, or does not wait for them.',
    after: "A worker's `close()` waits for its running handlers.",
  },
  'unknown-names': {
    since: '0.5',
    before: 'Some commands succeed on a name that does not exist.',
    after: 'A command that changes a named thing fails with `not-found` if there is none.',
  },
  'doctor-causes': {
    since: '0.5',
    before: '`doctor --json` also warns of each block that lacks a guarantee.',
    after: '`doctor --json` has one warning for all missing guarantees.',
  },
  'step-retries': {
    since: '0.5',
    blocks: ['workflows'],
    before: 'A workflow step makes 3 attempts within a second.',
    after: 'A workflow step makes 10 attempts over at least four minutes.',
  },
  'abort-on-cancel': {
    since: '0.5',
    blocks: ['workflows'],
    before: "`cancel` reaches a workflow's running step at its next heartbeat.",
    after:
      "`cancel` reaches a workflow's running steps and children within a second. A step with a compensation may first run for 10 s.",
  },
  'workflow-deadlocks': {
    since: '0.5',
    blocks: ['workflows'],
    before: "A deadlock of workflows' locks lasts until a wait times out.",
    after: "A deadlock of workflows' locks fails one of the waits early.",
  },
  'unjoined-signal': {
    since: '0.5',
    blocks: ['workflows'],
    before: 'A `signal` that cannot join its `transaction` warns, and is sent at once.',
    after: "A workflow's `signal` fails if it cannot join its `transaction`.",
  },
  'workflow-retention': {
    since: '0.5',
    blocks: ['workflows'],
    before: 'An ended workflow and its id are kept for a day.',
    after: 'An ended workflow and its id are kept for 7 days.',
  },
  'child-ids': {
    since: '0.5',
    blocks: ['workflows'],
    before: 'After a `restart`, the `id` of a completed child is still taken.',
    after: "A workflow's `restart` runs a completed child again, even if it has a fixed `id`.",
  },
  'ordered-ids': {
    since: '0.5',
    blocks: ['workflows'],
    before: "A workflow's generated id is wholly random.",
    after: "A workflow's generated id begins with its start time, so a large store writes less.",
  },
  'failed-runs': {
    since: '0.5',
    blocks: ['workflows'],
    before: 'A failed workflow ignores `cancel` and late signals.',
    after:
      'A failed workflow can be cancelled, notes late signals for `resume`, shows in `doctor`, and is not replaced by `signalWithStart`.',
  },
  'test-clock': {
    since: '0.5',
    blocks: ['workflows'],
    before: "A workflow test's clock moves only workflows. It frees their ids, but deletes no record.",
    after:
      "A workflow test's clock moves every block: also jobs, schedules, actors' timers, rate limits and expiry.",
  },
  'throwing-tells': {
    since: '0.5',
    blocks: ['actors'],
    before:
      'A tell that throws is retried only if its type sets `retry` or `timeout`. With `onThrow: false` it is discarded.',
    after: 'A tell that throws is retried, and becomes a dead letter after its last attempt.',
  },
  'call-cycles': {
    since: '0.5',
    blocks: ['actors'],
    before: 'Actors that await each other wait for a timeout, unless you set `failCycles`.',
    after: 'A call that closes a cycle of actors fails after about 12 s, and names the cycle.',
  },
  'call-keys': {
    since: '0.5',
    blocks: ['actors'],
    before:
      "An actor call's `key` lasts about a minute, unless you set `keepKey`, `keepKeysFor` or `timeout`.",
    after: "An actor call's `key` lasts a day.",
  },
  'remote-reject': {
    since: '0.5',
    blocks: ['actors'],
    before: "An actor's `reject` or `retryAfter` reaches only callers in its own process.",
    after: "An actor's `reject` or `retryAfter` also reaches a job or step in another process.",
  },
  'start-wait': {
    since: '0.5',
    blocks: ['actors'],
    before: "Signals and results wait for an actor's undelivered start only if it has `onEnd`.",
    after: 'Signals and results wait up to 5 s for a start that an actor has committed.',
  },
  'effect-delay': {
    since: '0.5',
    blocks: ['actors'],
    before: "The `delay` of an actor's job starts when the job reaches its queue.",
    after: "The `delay` of an actor's job starts at `addJob`, also if its dead letter is replayed later.",
  },
  'pending-stops': {
    since: '0.5',
    blocks: ['actors'],
    before:
      'A stop reaches work that an actor has just started only in a process that has opened the actor type.',
    after:
      '`cancel`, `terminate` and `erase` reach work that an actor has just started, from any client without a role.',
  },
  'read-only-lists': {
    since: '0.5',
    blocks: ['actors'],
    before: "An actor's read-only method may see list items that are newer than its state.",
    after: "An actor's read-only method sees no list item that is newer than its state.",
  },
  'refusal-wait': {
    since: '0.5',
    blocks: ['queues', 'workflows', 'actors', 'compute', 'cron'],
    before: 'A refusal by a circuit breaker, rate limit or bulkhead uses up an attempt.',
    after:
      'Work that a circuit breaker, rate limit or bulkhead refuses waits for up to a day, and uses up no attempt.',
  },
  'job-attempts': {
    since: '0.5',
    blocks: ['queues'],
    before: 'A job has 3 attempts, which end within 3 s.',
    after: 'A job has 10 attempts, which span at least four minutes.',
  },
  'sized-claims': {
    since: '0.5',
    blocks: ['queues'],
    before: 'A worker claims jobs only for its free handlers, unless you set `prefetch`.',
    after:
      'A worker claims the jobs that it can start within about 100 ms. A crash sends no unstarted job to the dead-letter queue.',
  },
  'replay-time': {
    since: '0.5',
    blocks: ['queues'],
    before: 'A replayed job counts as added at the replay.',
    after: 'A replayed job keeps the time at which it was first added.',
  },
  'local-limits': {
    since: '0.5',
    blocks: ['resilience'],
    before: 'Operators can change a limiter only if it is `shared`, and cannot list or reset one.',
    after: 'Operators can see, change and reset every rate limiter.',
  },
  'policy-reject': {
    since: '0.5',
    blocks: ['resilience'],
    before: 'A policy retries `reject` and `retryAfter` like any other error.',
    after:
      'A policy passes `reject` and `retryAfter` on without retrying, and `reject` opens no circuit breaker.',
  },
  'policy-statuses': {
    since: '0.5',
    blocks: ['resilience'],
    before: 'A policy retries every error of an HTTP client, and takes every `Response` for a success.',
    after:
      'A policy takes a 5xx `Response` for a failure. It neither retries nor counts errors with a 4xx status, except 408 and 429.',
  },
  'step-response': {
    since: '0.5',
    blocks: ['workflows'],
    before: 'A `Response` that a step returns becomes `{}`.',
    after: 'A `Response` that a step returns keeps its `ok` and `status`.',
  },
  'failed-response': {
    since: '0.5',
    blocks: ['queues', 'workflows', 'cron'],
    before: 'A job, step or cron run that returns a `Response` succeeds, whatever its status.',
    after:
      'A job, step or cron run that returns a `Response` with an error status fails. It is retried after 5xx, 408 and 429.',
  },
  'parked-retries': {
    since: '0.5',
    blocks: ['workflows'],
    before: 'A compensation or irreversible step stops after 25 failures, until an operator retries it.',
    after:
      'A compensation or irreversible step is still retried every few minutes after it has parked its run.',
  },
  'sql-constraints': {
    since: '0.5',
    blocks: ['workflows'],
    before: "A workflow's SQL transaction is retried when it violates a constraint.",
    after:
      "A workflow's SQL transaction fails at once when it violates a constraint, such as a unique index.",
  },
  'cancelled-ids': {
    since: '0.5',
    blocks: ['queues'],
    before: "A cancelled job's id stays taken for ten minutes after its `add`.",
    after: '`add` replaces a cancelled job that has the same id.',
  },
  'race-losers': {
    since: '0.5',
    blocks: ['workflows'],
    before: 'A `waitFor` that has lost a `Promise.race` takes the next signal.',
    after: 'A `waitFor` that has lost a `Promise.race` leaves the signal to the next wait.',
  },
  'cache-copies': {
    since: '0.5',
    blocks: ['caches'],
    before: "Callers share a cached object, so one caller's change reaches the others.",
    after: 'Each caller gets its own copy of a cached value. A loaded class instance becomes a plain object.',
  },
  'file-parents': {
    since: '0.5',
    blocks: ['files'],
    before: 'Writing a file fails if its directory is missing, unless you set `parents`.',
    after: 'Writing a file creates its missing directories.',
  },
  'truncated-uploads': {
    since: '0.5',
    blocks: ['files'],
    before: 'An upload that its multipart parser has cut short is stored as it is.',
    after: 'An upload that its multipart parser has cut short fails with `too-large`.',
  },
  'task-backoff': {
    since: '0.5',
    blocks: ['compute'],
    before: 'A task obeys `retryAfter` only if you set `backoff`.',
    after: 'A task always obeys `retryAfter`, and waits for its backoff even after a long run.',
  },
  'unchecked-topic': {
    since: '0.5',
    blocks: ['topics'],
    before: 'While the store is down, a topic begins in a separate log with a warning.',
    after: 'While the store is down, no topic begins in a separate log, since it could hide messages.',
  },
  'cron-attempts': {
    since: '0.5',
    blocks: ['cron'],
    before: "Cron's `maxAttempts` does not retry a throw, and `attempts` does not repeat an interrupted run.",
    after:
      'With `attempts`, `maxAttempts` or `backoff`, cron retries both a run that throws and one that a crash interrupts.',
  },
  'failing-route': {
    since: '0.5',
    blocks: ['gateway', 'discovery', 'calls'],
    before: 'Any five consecutive failures eject an instance.',
    after: 'Failures of one route or one client do not eject an instance that serves the others.',
  },
  'cookie-first': {
    since: '0.5',
    blocks: ['gateway'],
    before: "A user's header or token outranks the gateway's sticky cookie.",
    after:
      "The gateway's sticky cookie outranks headers and tokens, so a browser keeps its instance after login.",
  },
  'session-return': {
    since: '0.5',
    blocks: ['gateway'],
    before: "The gateway's `loadFactor` applies only to new sessions.",
    after:
      "With the gateway's `loadFactor`, a new or restarted instance takes over its share of the sessions.",
  },
  'socket-io-polls': {
    since: '0.5',
    blocks: ['gateway', 'discovery'],
    before: "A draining instance loses socket.io's polling clients at once.",
    after:
      "The gateway and `shutdown` keep socket.io's polling clients on a draining instance while it finishes.",
  },
  'mount-ids': {
    since: '0.5',
    before: "A traced Express route has its router's path as requested, such as `/shops/42`.",
    after: 'In the path of a traced Express router, numbers and UUIDs become `:id`.',
  },
  'driver-spans': {
    since: '0.5',
    before: 'Calls of ioredis, node-redis and `mysql2` are not traced, unless you set `traces.pg`.',
    after: 'With tracing on, calls of ioredis, node-redis and `mysql2` are spans.',
  },
  'http-traceparent': {
    since: '0.5',
    before: 'Only requests of `fetch` and undici carry the trace headers.',
    after: 'With tracing on, requests of `node:http` carry the trace headers too, from Node.js 22.12 on.',
  },
  'http-paths': {
    since: '0.5',
    before: 'A span of `node:http` names only the method and the host.',
    after: "A span of `node:http` has the request's path, as for `fetch`. A webhook's path may be a secret.",
  },
  'http-spans': {
    since: '0.5',
    isDefault: true,
    before: 'Requests of `node:http` are not traced.',
    after: 'With tracing on, requests of `node:http` are spans.',
  },
  'short-runs': {
    since: '0.5',
    isDefault: true,
    before:
      'In a folder, on Redis and on NATS, each start after a pause gives every lease its full TTL again.',
    after: 'A lease that nobody renews ends between short runs.',
  },
  'connection-budget': {
    since: '0.5',
    before: 'A PostgreSQL client uses up to 6 connections (`maxConnections`), and 3 more for renewals.',
    after: 'A PostgreSQL client uses up to 4 connections (`maxConnections`), renewals included.',
  },
  'pooler-polls': {
    since: '0.5',
    blocks: ['queues', 'workflows'],
    before: 'Behind a PostgreSQL transaction pooler, an idle worker polls every 50 ms.',
    after: "Behind a PostgreSQL transaction pooler, a client's idle workers share one poll every 250 ms.",
  },
  'postgres-restarts': {
    since: '0.5',
    before:
      'Fencing tokens can repeat after a PostgreSQL snapshot is restored. Every restart of the server extends all leases.',
    after:
      'Fencing tokens skip ahead when PostgreSQL restarts, so a restored snapshot repeats none. Restarts extend an unrenewed lease only once.',
  },
  'emptied-memorydb': {
    since: '0.5',
    blocks: ['locks'],
    before: 'If a store on MemoryDB is deleted, its clients continue with an empty one.',
    after: 'If a store on MemoryDB is deleted, calls fail with `corrupt`, because its locks are lost.',
  },
  'failed-child-ids': {
    since: '0.5',
    blocks: ['workflows'],
    before: 'After a `restart` or `retry`, the `id` of a failed child is still taken.',
    after: "A workflow's `restart` or `retry` runs a failed child again, even if it has a fixed `id`.",
    isDefault: true,
  },
  'nested-steps': {
    since: '0.6',
    blocks: ['workflows'],
    before:
      'A step that is called inside another step runs with a warning, and the next replay parks the workflow.',
    after: 'A step that is called inside another step is refused, which parks the workflow at once.',
  },
  'workflow-words': {
    since: '0.6',
    blocks: ['workflows'],
    before: "A workflow's log field and its `kind` are `saga`, and some messages say so too.",
    after: "A workflow's log field, its `kind` and all messages say `workflow` instead of `saga`.",
  },
  'failure-rule': {
    since: '0.6',
    blocks: ['queues', 'workflows', 'actors', 'compute', 'cron', 'transactions', 'resilience'],
    before:
      'Only policies read the HTTP status of a thrown error. A returned 401, 403 or 409 is final. Tells, timers and tasks ignore a returned response.',
    after:
      'All work treats thrown and returned HTTP errors alike: a 400 fails at once, a 409 is retried, and a lasting 401 or 403 parks a workflow.',
  },
  'stored-errors': {
    since: '0.6',
    blocks: ['queues', 'workflows', 'actors', 'compute', 'cron', 'transactions'],
    before:
      "A copy of an SDK's error may be named `Error` and lack its status. Failed jobs, tasks and messages keep no copy.",
    after: "A stored error keeps its class's name, its code, its HTTP status and its causes, as `cause`.",
  },
  'stopped-steps': {
    since: '0.6',
    blocks: ['workflows'],
    before: 'If a run is stopped during a step that has no compensation, only its status lists that step.',
    after:
      'A run that is stopped during or between steps logs a warning, and a search for `unresolved` finds it.',
  },
  'cron-catch-up': {
    since: '0.6',
    blocks: ['cron'],
    before: "While `missed: 'run-all'` catches up, `overlap` may skip recent and new occurrences.",
    after: "While `missed: 'run-all'` catches up, recent and new occurrences queue behind the missed ones.",
  },
  'job-crashes': {
    since: '0.6',
    blocks: ['queues'],
    before: 'A job that crashes its process runs beside others, until it has used up its attempts.',
    after: 'A job that was active in two crashes runs alone, and a third makes it a dead letter.',
  },
  'helper-errors': {
    since: '0.6',
    blocks: ['workflows'],
    before: 'An error of an async helper that a workflow has not awaited yet ends the process.',
    after:
      'An error of an async helper waits until the workflow awaits it, or else fails the run at its end.',
  },
  'abandoned-waits': {
    since: '0.6',
    blocks: ['workflows'],
    before: 'A `waitFor` that has lost a `Promise.race` inside an async function takes the next signal.',
    after:
      'A `waitFor` that has lost a `Promise.race` gives way to newer waits, also inside an async function or while a step runs.',
  },
  'child-joins': {
    since: '0.6',
    blocks: ['workflows'],
    before: 'A child workflow fails if its `id` is taken.',
    after: 'A child workflow whose `id` is taken joins that run, as `run` does.',
  },
  'lasting-output': {
    since: '0.6',
    blocks: ['workflows'],
    before: "A workflow's `output` expires during a long wait, and a late follower gets no end.",
    after: "A workflow's `output` lasts while the run is unfinished, and has an end while the run is stored.",
  },
  'test-determinism': {
    since: '0.6',
    blocks: ['workflows'],
    before: 'A workflow test passes with a clock, a random number or I/O outside a step.',
    after: 'A workflow test fails on a clock, a random number or I/O outside a step.',
  },
  'kept-types': {
    since: '0.6',
    before:
      'An input with a `Map`, `Set` or small `bigint` is refused. A result loses its `Map`, `Set`, `NaN` or `Error`.',
    after:
      'A `Map`, `Set`, typed array or `bigint` comes back with its type. A result with a `NaN` or `Error` is refused.',
  },
  'local-values': {
    since: '0.6',
    blocks: ['actors'],
    before:
      "A call within one process takes any value. An actor's job or message that is too large becomes a dead letter.",
    after:
      "A call within one process checks and converts its values as a remote call does. An actor's job or message above 960 KiB is refused at once.",
  },
  'known-outages': {
    since: '0.6',
    before: 'In an outage of the store, each call waits for its timeout.',
    after: 'After about 4 s without an answer from the store, calls fail at once until it is back.',
  },
  'cache-outages': {
    since: '0.6',
    blocks: ['caches'],
    before:
      'Without the store, a cache waits for `waitTimeout` before it loads, and `set` and `delete` fail.',
    after:
      'Without the store, a cache loads at once. `set` and `delete` succeed, and their invalidations are sent later.',
  },
  'limit-shares': {
    since: '0.6',
    blocks: ['resilience'],
    before: 'Without the store, each process admits a tenth of a shared rate limit.',
    after: 'Without the store, the processes that use a shared rate limit divide it equally among them.',
  },
  'invalid-start': {
    since: '0.6',
    blocks: ['config'],
    before: "While the latest configuration is invalid, a new reader's `ready` waits.",
    after: 'A new reader starts on the last valid configuration, or its `ready` fails with the reason.',
  },
  'declared-schedules': {
    since: '0.6',
    blocks: ['cron', 'queues', 'workflows'],
    before: 'The last registered definition of a schedule or repeat stays, even after its process has ended.',
    after:
      'A schedule or repeat follows the processes that run, and one that none declares is reported. A repeat made for a user needs `standalone: true`.',
  },
  'late-store': {
    since: '0.6',
    before: '`awaitStore: false` applies only to a cluster.',
    after: 'With `awaitStore: false`, a process also starts while PostgreSQL, Redis, etcd or NATS is down.',
  },
  'outage-replies': {
    since: '0.6',
    before: 'A route that an outage or overload fails answers 500.',
    after: 'A route that an outage or overload fails answers 503 with `Retry-After`.',
  },
  'shared-readiness': {
    since: '0.6',
    before: '`/readyz` fails while the store is unreachable, unless you ask for `?exclude=store`.',
    after: '`/readyz` passes while the store is unreachable, unless you ask for `?include=store`.',
  },
  'postponed-order': {
    since: '0.6',
    blocks: ['queues'],
    before: 'Later jobs of a key overtake a job that is postponed without using an attempt.',
    after: "With `perKey: { concurrency: 1 }`, a postponed job keeps its place in its key's order.",
  },
  'completed-data': {
    since: '0.6',
    blocks: ['queues'],
    before: 'A completed job loses its data, unless you set `results.data`.',
    after: 'A completed job keeps its data as long as its result, so that a search finds it.',
  },
  'silent-jobs': {
    since: '0.6',
    blocks: ['queues'],
    before: 'A job may run for any time without a report.',
    after: 'A job without a `timeout` that shows no sign of life for five minutes is reported as stuck.',
  },
  'output-heartbeats': {
    since: '0.6',
    blocks: ['workflows'],
    before: "Only `step.heartbeat()` restarts a step's `heartbeatTimeout`.",
    after: "Each chunk of a step's live output restarts its `heartbeatTimeout` too.",
  },
  'proof-of-death': {
    since: '0.6',
    before: "A dead process's locks and work wait until its leases expire.",
    after: "A process's leases end as soon as its machine proves it dead.",
  },
  'run-tables': {
    since: '0.6',
    blocks: ['workflows'],
    before: 'A new store in PostgreSQL keeps its workflows in keys, which older releases read too.',
    after: 'A new store in PostgreSQL keeps its workflows in tables, and refuses older releases.',
  },
  'replayed-telemetry': {
    since: '0.7',
    blocks: ['workflows'],
    before: "The AI SDK's global telemetry reports the calls of `durable` again at each replay.",
    after: "`durable` also sets the AI SDK's telemetry, which then reports each real call once.",
  },
  'late-tools': {
    since: '0.7',
    blocks: ['workflows'],
    before:
      'Tools and models from `prepareCall` are no steps. A copy of a tool of `durable` must call its `execute`, which waits for the approval.',
    after:
      'Tools and models from `prepareCall` are steps. A tool that is changed or added after `durable` gets its approval before it runs.',
  },
  'sdk-failures': {
    since: '0.7',
    blocks: ['queues', 'workflows', 'actors', 'compute', 'cron', 'transactions', 'resilience'],
    before: "An error without an HTTP status is retried, such as the AI SDK's invalid prompt.",
    after:
      "A request that the AI SDK refuses fails at once, and a status or delay in any error's body counts too.",
  },
  'work-leases': {
    since: '0.7',
    blocks: ['queues', 'transactions', 'actors', 'cron'],
    before: "A lost machine's work waits up to 65 s: twice `maxOutage`, plus 5 s.",
    after: "Leases of running work are renewed every 2 s, so a lost machine's work waits up to 40 s.",
  },
  'timer-window': {
    since: '0.7',
    blocks: ['actors'],
    before: "An actor's timer fires when it is due, however busy its host is.",
    after:
      "While a host is behind with the workflows or jobs in an actor type's `targets`, that type's timers fire late.",
  },
  'joined-deltas': {
    since: '0.7',
    blocks: ['bus'],
    before: 'A live stream stores each chunk whole, as release 0.6 reads it.',
    after:
      "A live stream stores a model's deltas in groups, in about a quarter of the space. Release 0.6 cannot read them.",
  },
  'workflow-trouble': {
    since: '0.7',
    blocks: ['workflows'],
    before:
      'A step fails after 10 attempts by default. A `TypeError` before the first step fails the run. After `pointOfNoReturn`, no failed step throws.',
    after:
      'A step that sets no limit is retried until it succeeds, while its run shows as parked. A bug before the first step parks the run too. After `pointOfNoReturn`, you can catch a refused step.',
  },
  'kept-runs': {
    since: '0.7',
    blocks: ['workflows'],
    before:
      'A run keeps the `keepFor` that its definition had when it began, 7 days by default. A failed step is logged as an error, even if it is caught.',
    after:
      "A run follows its definition's current `keepFor`, unless its start gave one. The default for a failed or unresolved run is 90 days. A failed step is logged as an error only if it ends the run.",
  },
  'run-periods': {
    since: '0.7',
    blocks: ['workflows'],
    before:
      '`continueAsNew` deletes the history, and draws new keys. A repeated `start` returns only `isNew: false`.',
    after:
      "`continueAsNew` keeps the history for `keepFor`, and the next run's keys survive a restore. A repeated `start` also returns `existing`.",
  },
  'workflow-deploys': {
    since: '0.7',
    blocks: ['workflows'],
    before:
      'A stored input is not checked again. A guard that was false stays false. A worker that cannot replay a run parks it at once, and offers `skip`.',
    after:
      'A stored input that the schema refuses parks its run. A guard in a loop turns true in the next round. A run goes to a worker that can replay it, and `skip` is offered only if it repeats nothing.',
  },
  'run-states': {
    since: '0.7',
    blocks: ['workflows'],
    before:
      'A search for `running` or `compensating` also finds queued and parked runs. The command shows `aborted` and `delayed`.',
    after: "A search and the `workflows` command go by a run's `runState`, as the SQL view does.",
  },
  'failed-updates': {
    since: '0.7',
    blocks: ['workflows'],
    before:
      'An update stays queued after its caller has given up. One that makes the function throw parks or fails the run.',
    after:
      'An update is withdrawn when its caller gives up, unless the run has taken it. One that makes the function throw at once is refused, and the run goes on.',
  },
} as const satisfies Record<string, DifferenceRow>

export type Difference = keyof typeof differences
