import type { Outcome } from './reporter.ts'

/** A released test that may fail against the current build, for exactly one of these reasons. */
export type Exception = {
  readonly releases: readonly string[]
  /** The end of the file's path. */
  readonly file: string
  /** A part of each test's name. */
  readonly tests: readonly string[]
  /** For a test that would hang, or whose failure would break the tests after it. */
  readonly isSkipped?: true
} & (
  | { /** The wrong result that the test expects. */ readonly corrects: string }
  | { /** The input that was refused, and works now. */ readonly accepts: string }
  | { /** The text for people that the test compares. */ readonly wording: string }
  | { /** The private detail that the test depends on. */ readonly internal: string }
)

export const exceptions: readonly Exception[] = [
  {
    releases: ['9de544b'],
    file: 'transactions/idempotency.test.ts',
    tests: ['work whose answer cannot be kept'],
    accepts: 'A small bigint in a result.',
  },
  {
    releases: ['9de544b'],
    file: 'sagas/saga.test.ts',
    tests: ['it is undone with "may have at most"'],
    accepts: 'Step results of up to 2 MiB.',
  },
  {
    releases: ['9de544b'],
    file: 'streams/streams.test.ts',
    tests: ['tumbling windows include their start'],
    corrects: 'An event was dropped as late while its window was still open, so the count was too low.',
  },
  {
    releases: ['d5745e6', '9de544b'],
    file: 'migration/migration.test.ts',
    tests: ['leaves keys on leases'],
    corrects: "A migration lost the user's keys that had a TTL.",
  },
  {
    releases: ['d5745e6', '9de544b'],
    file: 'simulated-network.test.ts',
    tests: ['a killed process is heard of soon'],
    corrects:
      'The simulator reset the idle connections of a killed process. Linux closes them without an error.',
  },
  {
    releases: ['9de544b'],
    file: 'streams/streams.test.ts',
    tests: ['every is "2m"'],
    accepts: 'Sliding windows of any step.',
  },
  {
    releases: ['d5745e6', '9de544b'],
    file: '.test.ts',
    tests: ['refuses an address that the gateway'],
    accepts: 'An address that is not HOST:PORT.',
  },
  {
    releases: ['9de544b'],
    file: 'cache/cache.test.ts',
    tests: ['refuses bad input by its name'],
    accepts: 'A Date as a value.',
  },
  {
    releases: ['9de544b'],
    file: 'store/codecs.test.ts',
    tests: [
      'a Date is refused',
      'a Buffer is refused',
      'a form of its own is refused',
      'a hole in a list is refused',
      'a function is refused',
      'texts and bytes take nothing else',
    ],
    accepts: 'Values that JSON converts, and numbers as text.',
  },
  {
    releases: ['d5745e6', '9de544b'],
    file: 'typed-store.test.ts',
    tests: ['values that cannot be encoded'],
    accepts: 'Listing keys that are not UTF-8.',
  },
  {
    releases: ['9de544b'],
    file: 'bullmq/bullmq.test.ts',
    tests: ['is refused by its name where it is lacking'],
    accepts: 'BullMQ options that were missing, such as `prefix`.',
  },
  {
    releases: ['9de544b'],
    file: 'sagas/saga.test.ts',
    tests: ['has not used yet', 'at most 200 steps'],
    accepts: 'Repeated step names, and more than 200 steps.',
  },
  {
    releases: ['9de544b'],
    file: 'transactions/limits.test.ts',
    tests: ['steps of a saga: 200', 'results of 32 kB', 'bytes of an input', 'bytes of a result'],
    accepts: 'Longer saga histories, and larger values.',
  },
  {
    releases: ['9de544b'],
    file: 'transactions/peer-reports.test.ts',
    tests: ['a loop that forgets to await'],
    accepts: 'More than 200 steps.',
  },
  {
    releases: ['d5745e6', '9de544b'],
    file: 'command-line.test.ts',
    tests: ['quota shows how full'],
    accepts: 'Up to 8 GiB by default, instead of 2 GiB.',
  },
  {
    releases: ['9de544b'],
    file: 'bullmq/bullmq.test.ts',
    tests: ['a parent whose child is at work'],
    wording: 'The error for removing a locked job.',
  },
  {
    releases: ['d5745e6', '9de544b'],
    file: 'migration/migration.test.ts',
    tests: ['writes exactly once'],
    internal: 'Wraps only the two store methods that a migration called.',
  },
  {
    releases: ['9de544b'],
    file: 'bullmq/bullmq.test.ts',
    tests: ['lets the parent of a job that it has just ended', 'jobs leave no logs'],
    internal: 'The store keys of a queue.',
  },
  {
    releases: ['9de544b'],
    file: '.test.ts',
    tests: [
      'puts each message into the queues',
      'chooses by headers',
      'goes by the bindings',
      'to all queues or to none',
    ],
    internal: 'The store keys of a queue.',
  },
  {
    releases: ['9de544b'],
    file: '.test.ts',
    tests: ['a queue as a participant'],
    internal: 'The store keys of a queue.',
  },
  {
    releases: ['9de544b'],
    file: 'rabbit-bridge.test.ts',
    tests: ['goes through an exchange, and waits', 'is closed although RabbitMQ hangs'],
    internal: 'The store keys of a queue.',
    isSkipped: true,
  },
  {
    releases: ['d5745e6', '9de544b'],
    file: 'local-store.test.ts',
    tests: ['a full store refuses what grows it'],
    accepts: 'One more write into a nearly full store.',
  },
  {
    releases: ['d5745e6'],
    file: 'locks/lock.test.ts',
    tests: ['refuses what makes no sense'],
    accepts: "Durations such as '5 minutes'.",
  },
  {
    releases: ['d5745e6'],
    file: 'discovery/discovery.test.ts',
    tests: ['refuses what makes no sense'],
    accepts: "Durations such as '1 day'.",
  },
  {
    releases: ['d5745e6'],
    file: 'tree/tree.test.ts',
    tests: ['are refused as in ZooKeeper'],
    accepts: 'Deeper paths.',
  },
  {
    releases: ['d5745e6', '9de544b', 'e6541b5'],
    file: '.test.ts',
    tests: ['a thread that cannot be started'],
    corrects: 'Every lease failed for want of a thread, though the event loop could renew it.',
  },
  {
    releases: ['d5745e6'],
    file: 'linearizability.test.ts',
    tests: ['model mutex', 'model transactions'],
    internal: 'Needs a reference object for every built-in model, including newer ones.',
  },
  {
    releases: ['9de544b'],
    file: 's3-endpoint.test.ts',
    tests: ['takes keys and metadata up to their limits'],
    accepts: 'Any key of up to 1,024 bytes.',
  },
  {
    releases: ['9de544b'],
    file: 's3-endpoint.test.ts',
    tests: ['aborts unfinished uploads when they are old'],
    internal: 'A private symbol of the file service.',
    isSkipped: true,
  },
  {
    releases: ['e6541b5'],
    file: 'nest-module.test.ts',
    tests: ['classes of one name share a cache'],
    corrects: 'An app that ran on 0.1 did not start. It now warns, and bypasses the ambiguous cache.',
  },
  {
    releases: ['9de544b'],
    file: 's3-endpoint.test.ts',
    tests: ['refuses what it cannot hold'],
    accepts: 'Keys that are not valid file paths.',
  },
  {
    releases: ['9de544b'],
    file: '.test.ts',
    tests: ['a host that cannot join again'],
    wording: 'A log line.',
  },
  {
    releases: ['9de544b'],
    file: 'queue-jobs.test.ts',
    tests: ['take part in a transaction of the caller'],
    internal: 'The store keys of a queue.',
  },
  {
    releases: ['9de544b'],
    file: 'done-jobs.test.ts',
    tests: ['count towards the most results', 'a new dispatcher forgets'],
    internal: 'The store keys of a queue.',
  },
  ...['recipes/postgres.test.ts', 'recipes/redis.test.ts'].flatMap((file) => [
    {
      releases: ['9de544b'],
      file,
      tests: ['the overview of queues'],
      internal: 'Reads the store keys of a queue through a private class.',
    },
    {
      releases: ['9de544b'],
      file,
      tests: ['starts a delayed job not before its time'],
      internal: "On a busy machine the fixture slows the client's clock, but the server times the delay.",
    },
    { releases: ['9de544b'], file, tests: ['refuses bad input by its name'], accepts: 'A Date as a value.' },
  ]),
  {
    releases: ['d5745e6'],
    file: 'migration/migration.test.ts',
    tests: ['does not hand over while somebody writes'],
    internal: 'Wraps only the two store methods that a migration called.',
  },
  {
    releases: ['d5745e6'],
    file: 'older-peers.test.ts',
    tests: ['beside nodes of version 3'],
    internal: 'Imitates peer versions 1 and 2, which were never released.',
  },
  {
    releases: ['d5745e6'],
    file: 'http-guard.test.ts',
    tests: ['answers 412 to a former one'],
    corrects: "The resource's name in the error details had extra quotes. Releases 0.1 and 0.2 expect none.",
  },
  {
    releases: ['d5745e6'],
    file: 'access-role-command.test.ts',
    tests: ['access role grant'],
    internal: 'Builds the command line through a private function.',
  },
  ...['recipes/postgres.test.ts', 'recipes/redis.test.ts'].map((file) => ({
    releases: ['d5745e6'],
    file,
    tests: [
      'lock > refuses what makes no sense',
      'discovery > refuses what makes no sense',
      'are refused as in ZooKeeper',
    ],
    accepts: "Durations such as '5 minutes', and deeper paths.",
  })),
  {
    releases: ['90648135', '5f4eb5b7', '3928da52'],
    file: '/accounting.test.ts',
    tests: ['result', 'step result', 'transaction result', 'child input'].map(
      (what) => `a large ${what} parks the workflow`,
    ),
    accepts: 'Inputs and results of up to 16 MiB.',
  },
  {
    releases: ['9cfd5c5f'],
    file: 'holders/holders.test.ts',
    tests: ['moves jobs and steps, but no lock', 'moves nothing after a restart of the server'],
    corrects: 'A lost connection moved running work without firing its signal, so two workers ran it.',
  },
]

export function exceptionFor(commit: string, outcome: Outcome): Exception | undefined {
  return exceptions.find(
    ({ releases, file, tests }) =>
      releases.includes(commit) &&
      outcome.file.endsWith(file) &&
      tests.some((test) => outcome.name.includes(test)),
  )
}

/** The failures that no exception covers. */
export function breaksAmong(commit: string, outcomes: readonly Outcome[]): Outcome[] {
  return outcomes.filter(
    (outcome) => outcome.state === 'failed' && exceptionFor(commit, outcome) === undefined,
  )
}
