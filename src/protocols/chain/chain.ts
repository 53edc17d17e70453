import type { Style } from '../in-sync/style.ts'
import { SyncMachine } from '../in-sync/sync-machine.ts'
import type { MakeMachine } from '../machine.ts'
import { ChainLink, successorsOf } from './chain-link.ts'

const style: Style = {
  roleAt: (place, count) => {
    if (place === 0) return 'head'
    return place === count - 1 ? 'tail' : 'middle'
  },
  fedBy: successorsOf,
  makeRelay: (core) => new ChainLink(core),
}

/**
 * Chain replication (van Renesse and Schneider, OSDI 2004). The head orders the entries, and each replica passes them
 * on. An entry commits once every replica up to the tail has it on disk. The head sends each entry only once.
 *
 *     head ──> middle ──> tail ──> replicas that catch up
 *       ^─────────┴─────────┘  how far each disk is
 */
export const makeChain: MakeMachine = (...start) => new SyncMachine(style, ...start)
