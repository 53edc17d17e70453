import type { Mutation } from './mutation.ts'
import { storeMutations } from './store-mutations.ts'

const byClients = { judge: 'clients', expected: ['real-time-order', 'linearizable'] } as const

/** Mistakes of raft that an inner check finds first. */
const ofInnerState = [
  'commit-older-term-by-count',
  'vote-for-an-older-log',
  'no-consistency-check',
  'read-before-an-entry-of-the-own-term',
  'leader-counts-itself-before-its-write',
  'quorum-one-short',
  'sent-before-it-is-durable',
]

/** Mistakes that must be found by the answers that clients got, and by nothing else. */
export const clientMutations: readonly Mutation[] = [
  {
    name: 'seen-read-without-asking-anybody',
    file: 'protocols/raft/round-leader.ts',
    find: 'if (this.isReady && this.lease?.isHeld(this.#core.nowMs) === true) {',
    replace: 'if (this.isReady) {',
    source: 'stepping down without a quorum is too late after a hand-over; thesis section 6.4',
    ...byClients,
  },
  ...storeMutations
    .filter(({ name }) => ofInnerState.includes(name))
    .map((each) => ({ ...each, ...byClients, name: `seen-${each.name}`, quick: false })),
]
