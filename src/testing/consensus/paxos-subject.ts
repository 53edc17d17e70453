import { messageKinds } from '../../protocols/paxos/messages.ts'
import { MultiPaxos } from '../../protocols/paxos/multi-paxos.ts'
import { PaxosInvariants } from './paxos-invariants.ts'
import type { Subject } from './subject.ts'

/** Multi-Paxos in the consensus simulator, with its own invariants. */
export const paxosSubject: Subject = {
  sizes: [1, 2, 3, 3, 3, 4, 5, 5],
  setUp(setting) {
    const invariants = new PaxosInvariants(setting)
    return { make: (...start) => new MultiPaxos(...start), check: (step) => invariants.check(step) }
  },
  kindOf: (message) =>
    message.type === 'protocol' ? (messageKinds[message.data[0] ?? -1] ?? 'malformed') : message.type,
}
