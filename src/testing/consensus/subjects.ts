import { invalidArgument } from '../../core/contracts/errors.ts'
import type { ConsensusProtocol } from '../../protocols/consensus.ts'
import { paxosSubject } from './paxos-subject.ts'
import { pbftSubject } from './pbft-subject.ts'
import { raftSubject } from './raft-subject.ts'
import type { Subject } from './subject.ts'
import { zabSubject } from './zab-subject.ts'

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
