import { refusal } from '../../core/contracts/errors.ts'
import { makeChain } from '../../protocols/chain/chain.ts'
import type { GroupProtocol, MakeMachine } from '../../protocols/machine.ts'
import { MultiPaxos } from '../../protocols/paxos/multi-paxos.ts'
import { Pbft } from '../../protocols/pbft/pbft.ts'
import { makePrimaryBackup } from '../../protocols/primary-backup/primary-backup.ts'
import { makeRaft } from '../../protocols/raft/make-raft.ts'
import { makeZab } from '../../protocols/zab/zab.ts'

/** The protocols that replicate any model. The others share their state with a model of their own, whose copy brings the machine. */
const machines: Readonly<Partial<Record<GroupProtocol | 'raft', MakeMachine>>> = {
  raft: makeRaft,
  paxos: (...start) => new MultiPaxos(...start),
  'primary-backup': makePrimaryBackup,
  chain: makeChain,
  zab: makeZab,
  pbft: (...start) => new Pbft(...start),
}

/** Throws `incompatible-peer`. */
export function machineOf(protocol: GroupProtocol | 'raft' = 'raft'): MakeMachine {
  const make = machines[protocol]
  if (make === undefined)
    throw refusal(
      'incompatible-peer',
      `this node cannot replicate this group's data model with the protocol ${protocol}`,
    )
  return make
}
