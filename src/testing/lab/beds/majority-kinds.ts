import type { MakeMachine } from '../../../protocols/machine.ts'
import { decodeMessage } from '../../../protocols/paxos/messages.ts'
import { restoredVote } from '../../../protocols/paxos/values.ts'
import { Raft } from '../../../protocols/raft/raft.ts'
import type { Message } from '../../../protocols/raft/types.ts'
import { decodeFrame } from '../../../protocols/zab/codec.ts'
import { paxosSubject } from '../../consensus/paxos-subject.ts'
import type { SubjectRun } from '../../consensus/subject.ts'
import { zabSubject } from '../../consensus/zab-subject.ts'
import { ClusterView, type RaftInvariant } from '../../invariants/cluster-view.ts'
import { createRaftInvariants } from '../../invariants/raft-invariants.ts'
import { majorityOf } from '../bed.ts'
import { type Description, detailsOf } from '../lab-network.ts'
import type { LogKind } from './log-bed.ts'

/** Each `LogKind` tells the lab how to run one protocol, and how to label its messages in the diagram. */
export function raftKind(): LogKind {
  return {
    disk: 'raft',
    termName: 'term',
    quorumOf: majorityOf,
    roleOf: ({ role }) => role,
    setUp: ({ founders }) => judged((...start) => new Raft(...start), founders, createRaftInvariants()),
    describe: raftDescriber(),
  }
}

export function paxosKind(): LogKind {
  return {
    disk: 'paxos',
    termName: 'ballot',
    quorumOf: majorityOf,
    setUp: paxosSubject.setUp,
    commandOf: (entry) => (entry.kind === 'command' ? restoredVote(entry).value.data : undefined),
    describe(message) {
      const body = message.type === 'protocol' ? decodeMessage(message.data, message.term) : undefined
      if (body === undefined) return plainDescription(message)
      const isHeartbeat =
        body.kind === 'accept' ? body.values.length === 0 : 'count' in body && body.count === 0
      return { kind: body.kind, details: { ballot: message.term, ...detailsOf(body) }, isHeartbeat }
    },
  }
}

export function zabKind(): LogKind {
  return {
    disk: 'zab',
    termName: 'epoch',
    quorumOf: majorityOf,
    setUp: zabSubject.setUp,
    describe(message) {
      const frame = message.type === 'protocol' ? decodeFrame(message.data) : undefined
      if (frame === undefined) return plainDescription(message)
      const details = {
        epoch: message.term,
        ...detailsOf(frame),
        ...('state' in frame && { state: frame.state }),
      }
      return { kind: frame.kind, details, isHeartbeat: frame.kind === 'PING' || frame.kind === 'PONG' }
    },
  }
}

/** Runs these machines with the invariants of the store's simulator checking each step. */
export function judged(make: MakeMachine, ids: readonly number[], invariants: RaftInvariant[]): SubjectRun {
  const cluster = new ClusterView(ids, invariants, (violation) => {
    throw violation
  })
  return {
    make(options, ...start) {
      cluster.started(options.id)
      return make(options, ...start)
    },
    check: ({ timeMs, id, event, effects, machine }) =>
      void cluster.stepped(timeMs, id, event, effects, machine),
  }
}

/** Describes Raft's messages for the diagram. A reply is a heartbeat if it confirms no more than the one before it. */
export function raftDescriber(): (message: Message) => Description {
  const confirmed = new Map<string, number>()
  return (message) => {
    const plain = plainDescription(message)
    if (message.type === 'appendEntries') return { ...plain, isHeartbeat: message.entries.length === 0 }
    if (message.type === 'requestVote' && message.preVote) return { ...plain, kind: 'preVote' }
    if (message.type === 'requestVoteReply' && message.preVote) return { ...plain, kind: 'preVoteReply' }
    if (message.type !== 'appendEntriesReply' || !message.success) return plain
    const { from, to, term, matchIndex } = message
    const before = confirmed.get(`${from} ${to}`) ?? 0
    confirmed.set(`${from} ${to}`, matchIndex)
    return { ...plain, details: { term, success: true, matchIndex }, isHeartbeat: matchIndex <= before }
  }
}

function plainDescription(message: Message): Description {
  return { kind: message.type, details: detailsOf(message), isHeartbeat: false }
}
