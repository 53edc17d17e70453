import { refusal } from '../../core/contracts/errors.ts'
import { makeChain } from '../../protocols/chain/chain.ts'
import type { GroupProtocol, MakeMachine } from '../../protocols/machine.ts'
import { MultiPaxos } from '../../protocols/paxos/multi-paxos.ts'
import { Pbft } from '../../protocols/pbft/pbft.ts'
import { makePrimaryBackup } from '../../protocols/primary-backup/primary-backup.ts'
import { makeRaft } from '../../protocols/raft/make-raft.ts'
import { makeZab } from '../../protocols/zab/zab.ts'

/** The protocols that can replicate any model. Leaderless ones share state with their model, which creates them. */
const machines: Readonly<Partial<Record<GroupProtocol | 'raft', MakeMachine>>> = {
  raft: makeRaft,
  paxos: (...start) => new MultiPaxos(...start),
  'primary-backup': makePrimaryBackup,
  chain: makeChain,
  zab: makeZab,
  pbft: (...start) => new Pbft(...start),
}

/** Returns a protocol's factory. Throws `incompatible-peer` if it is not among the above. */
export function machineOf(protocol: GroupProtocol | 'raft' = 'raft'): MakeMachine {
  const make = machines[protocol]
  if (make === undefined)
    throw refusal(
      'incompatible-peer',
      `this node cannot replicate this group's data model with the protocol ${protocol}`,
    )
  return make
}
