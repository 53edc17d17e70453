import { textFromBytes } from '../../core/base/bytes.ts'
import type { MachineEffect, MachineEvent } from '../machine.ts'
import { ManualMember } from '../manual-member.test-support.ts'
import { SeededRandom } from '../raft/raft-cluster.test-support.ts'
import type { Entry, Message, NodeId, RaftOptions } from '../raft/types.ts'
import { proposerOf } from './ballot.ts'
import { decodeMessage, encodeMessage, type MessageOf, type PaxosMessage } from './messages.ts'
import { MultiPaxos } from './multi-paxos.ts'

/** Says whether a message arrives. */
export type Filter = (from: NodeId, to: NodeId, message: PaxosMessage | undefined) => boolean

export function among(...ids: readonly NodeId[]): Filter {
  return (from, to) => ids.includes(from) && ids.includes(to)
}

export function contentOf(message: Message): PaxosMessage | undefined {
  return message.type === 'protocol' ? decodeMessage(message.data, message.term) : undefined
}

/** A member whose messages and snapshots the test moves. */
export class ScriptedMember extends ManualMember<MultiPaxos> {
  /** Messages that have left. */
  readonly outbox: Message[] = []

  constructor(
    id: NodeId,
    voters: readonly NodeId[],
    options: Partial<RaftOptions> = {},
    clock = { nowMs: 0 },
  ) {
    const initial = { voters }
    super(id, initial, {
      disk: 'paxos',
      isDiskInstant: true,
      make: (restored, nowMs) => new MultiPaxos({ ...options, id }, restored, new SeededRandom(id), nowMs),
      nowMs: () => clock.nowMs,
      send: (message) => this.outbox.push(message),
    })
  }

  get status() {
    return this.machine.status()
  }

  /** Each applied entry as the text of its command, or else its kind, and the member whose ballot is its term. */
  get applied(): string[] {
    const textOf = ({ kind, data }: Entry): string => (kind === 'command' ? textFromBytes(data) : kind)
    const entries = this.all('apply').flatMap((effect) => effect.entries)
    return entries.map((entry) => `${textOf(entry)}@${proposerOf(entry.term)}`)
  }

  /** Whether they have left or still wait for the disk. */
  told<Kind extends PaxosMessage['kind']>(kind: Kind): MessageOf<Kind>[] {
    const messages = this.all('send').map(({ message }) => contentOf(message))
    return messages.filter((message): message is MessageOf<Kind> => message?.kind === kind)
  }

  hear(from: NodeId, ballot: number, message: PaxosMessage): void {
    const data = encodeMessage(message)
    this.step({ type: 'receive', message: { type: 'protocol', from, to: this.id, term: ballot, data } })
  }

  override restart(): void {
    super.restart()
    this.step({ type: 'tick' })
  }

  protected override perform(effect: MachineEffect): MachineEvent | undefined {
    return effect.type === 'sendSnapshot' || effect.type === 'acceptSnapshot'
      ? undefined
      : super.perform(effect)
  }
}

/** Members 1 to 6. Those after the founders start with an empty configuration. A message moves only when the test says so. */
export class ScriptedGroup {
  readonly clock = { nowMs: 0 }
  readonly members: readonly [
    ScriptedMember,
    ScriptedMember,
    ScriptedMember,
    ScriptedMember,
    ScriptedMember,
    ScriptedMember,
  ]

  constructor(founders = 3, options: Partial<RaftOptions> = {}) {
    const voters = Array.from({ length: founders }, (_, i) => i + 1)
    const make = (id: NodeId) => new ScriptedMember(id, id <= founders ? voters : [], options, this.clock)
    this.members = [make(1), make(2), make(3), make(4), make(5), make(6)]
  }

  /** Moves messages until none is left. Returns those that `arrives` has kept back. */
  deliver(arrives: Filter = () => true): Message[] {
    const lost: Message[] = []
    for (let batch = this.#take(); batch.length > 0; batch = this.#take()) {
      for (const message of batch) {
        if (arrives(message.from, message.to, contentOf(message))) this.receive(message)
        else lost.push(message)
      }
    }
    return lost
  }

  receive(message: Message): void {
    this.members[message.to - 1]?.step({ type: 'receive', message })
  }

  /** Lets every timeout pass, but only `member` notices. */
  campaign(member: ScriptedMember, arrives?: Filter): Message[] {
    this.#take()
    // A leader steps down first.
    for (let ticks = member.status.role === 'leader' ? 2 : 1; ticks > 0; ticks--) {
      this.clock.nowMs += 2_000
      member.step({ type: 'tick' })
    }
    return this.deliver(arrives)
  }

  heartbeat(leader: ScriptedMember, arrives?: Filter): Message[] {
    this.clock.nowMs += 100
    leader.step({ type: 'tick' })
    return this.deliver(arrives)
  }

  #take(): Message[] {
    return this.members.flatMap(({ outbox }) => outbox.splice(0))
  }
}

/** Member 1 leads, and all founders have applied its opening entry. */
export function ledGroup(founders = 3, options: Partial<RaftOptions> = {}): ScriptedGroup {
  const group = new ScriptedGroup(founders, options)
  group.campaign(group.members[0])
  group.heartbeat(group.members[0])
  return group
}
