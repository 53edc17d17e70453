import { invalidArgument } from '../../core/contracts/errors.ts'
import type { ConsensusProtocol } from '../../protocols/consensus.ts'
import { Raft } from '../../protocols/raft/raft.ts'
import { paxosSubject } from './paxos-subject.ts'
import { pbftSubject } from './pbft-subject.ts'
import type { Subject } from './subject.ts'
import { zabSubject } from './zab-subject.ts'

/** Raft's own invariants are checked in the simulation of the whole store. */
const raftSubject: Subject = {
  sizes: [1, 2, 3, 3, 3, 4, 5, 5],
  setUp: () => ({ make: (...start) => new Raft(...start) }),
  kindOf: ({ type }) => type,
}

/** The protocols that the consensus simulator can run. */
const subjects: Readonly<Partial<Record<ConsensusProtocol, Subject>>> = {
  raft: raftSubject,
  paxos: paxosSubject,
  zab: zabSubject,
  pbft: pbftSubject,
}

export function subjectOf(protocol: ConsensusProtocol): Subject {
  const subject = subjects[protocol]
  if (subject === undefined) throw invalidArgument('protocol', protocol, Object.keys(subjects).join(', '))
  return subject
}
