// Mutants from all blocks that the tests of CI must catch, with the few seeds that they have there.
import type { Mutation } from './mutation.ts'
import { mutations } from './mutations.ts'

type Catcher = Pick<Mutation, 'test' | 'title'>

/** The test that the mutant's own entry names. */
const ownTest: Catcher = {}

const simulationOf = (recipe: string): Catcher => ({
  test: '../test/simulation/recipes',
  title: `simulator ${recipe} keeps`,
})

const catchers: Readonly<Record<string, Catcher>> = {
  'read-without-confirmation': ownTest,
  'groups-mixed-up-in-the-log': ownTest,
  'command-applied-twice': { test: '../test/simulation/store.test.ts', title: 'applied once' },
  'backup-without-leases': ownTest,
  'paxos-counts-promises-of-an-old-ballot': ownTest,
  'swim-old-claim-overrules': ownTest,
  'reader-passes-a-waiting-writer': ownTest,
  'one-permit-too-many': simulationOf('semaphore'),
  'last-candidate-leads-first': simulationOf('election'),
  'barrier-opens-one-early': ownTest,
  'service-takeover-overwrites': ownTest,
  'share-draws-its-instances-anew': ownTest,
  'cron-believes-the-fastest-clock': ownTest,
  'tree-number-of-a-deleted-child-comes-again': ownTest,
  'segment-taken-without-compare': simulationOf('ids'),
  'exchange-routes-by-old-bindings': simulationOf('bus'),
  'two-jobs-of-a-key-at-work': simulationOf('queue'),
  'commit-without-the-owners-token': ownTest,
  'append-checks-its-version-only-by-a-read': simulationOf('events'),
  'stream-follows-its-fastest-sender': simulationOf('streams'),
  'outdated-load-is-kept': { test: 'blocks/cache/' },
  'shard-prepares-past-a-lock': { test: 'blocks/shards/model/' },
  'files-commit-without-comparing': ownTest,
  'scheduler-ignores-memory': simulationOf('compute'),
  'failed-step-is-not-compensated': simulationOf('transactions'),
  'actor-answers-before-its-write': simulationOf('actors'),
  'cookie-believed-unsigned': ownTest,
  'breaker-forgets-that-it-was-open': ownTest,
  'parallel-call-on-the-critical-path': ownTest,
  'failed-answer-is-replayed': ownTest,
}

export const sample: readonly Mutation[] = mutations
  .filter(({ name }) => name in catchers)
  .map((mutation) => ({ ...mutation, ...catchers[mutation.name] }))
