import { protocolCapabilities } from '../../protocols/consensus.ts'
import type { Configuration, NodeId } from '../../protocols/raft/types.ts'
import type { NetworkConditions } from '../machines/message-network.ts'
import type { SeededRandom } from '../world/seeded-random.ts'
import type { ConsensusGroup, GroupMember } from './consensus-group.ts'
import type { MemberLife } from './member-life.ts'
import type { MachineStep } from './subject.ts'

/** `ambush` strikes within milliseconds after a member has changed its term, vote or role. `liars` needs a protocol that tolerates them. */
export const consensusFaults = [
  'loss',
  'duplicate',
  'reorder',
  'delay',
  'partition',
  'one-way',
  'reset',
  'crash',
  'power-loss',
  'pause',
  'slow-disk',
  'clock-drift',
  'ambush',
  'hand-over',
  'reconfigure',
  'liars',
] as const
export type ConsensusFault = (typeof consensusFaults)[number]

/** Begins a fault, and returns what ends it. */
type Strike = () => (() => void) | undefined

const maxMembers = 12
const maxVoters = 5

/** Breaks a group in episodes that overlap, and heals it. */
export class ConsensusFaults {
  readonly counts = new Map<string, number>()
  readonly #group: ConsensusGroup
  readonly #random: SeededRandom
  readonly #mends = new Set<() => void>()
  #isHealed = false

  constructor(group: ConsensusGroup, random: SeededRandom) {
    this.#group = group
    this.#random = random
  }

  /** Before the members start. */
  begin(faults: readonly ConsensusFault[], intervalMsMean: number): void {
    const group = this.#group
    if (faults.includes('clock-drift')) {
      for (const member of group.members.values()) member.clockRate = this.#random.between(0.8, 1.25)
      this.#count('clock-drift')
    }
    if (faults.includes('ambush')) group.watchers.push(this.#ambush(this.#random.pick([0.03, 0.1, 0.3])))
    if (group.shape.liars.length > 0) this.#count('liars')
    const strikes = Object.entries(this.#strikes(faults)).filter(([name]) =>
      faults.some((each) => each === name),
    )
    if (strikes.length === 0) return
    const next = (): void => {
      if (this.#isHealed) return
      this.#strike(...this.#random.pick(strikes))
      group.network.after(this.#random.exponential(intervalMsMean), next)
    }
    group.network.after(this.#random.exponential(intervalMsMean), next)
  }

  heal(): void {
    this.#isHealed = true
    for (const mend of [...this.#mends]) mend()
  }

  #strikes(faults: readonly ConsensusFault[]): Readonly<Record<string, Strike>> {
    const random = this.#random
    const { reconfiguration } = protocolCapabilities[this.#group.shape.protocol]
    return {
      loss: () => this.#worsen('lossShare', random.pick([0.02, 0.1, 0.4])),
      duplicate: () => this.#worsen('doubleShare', random.pick([0.05, 0.5])),
      reorder: () => this.#worsen('strayShare', random.pick([0.02, 0.1, 0.5])),
      delay: () => this.#worsen('delayMsMax', random.pick([30, 100, 400])),
      partition: () => this.#part(false),
      'one-way': () => this.#part(true),
      reset: () => this.#reset(),
      crash: () => this.#crash([this.#victim()]),
      'power-loss': () => this.#crash([...this.#group.members.values()]),
      pause: () => this.#victim().life?.pause(),
      'slow-disk': () => this.#slowDisk(this.#victim()),
      'hand-over': () => this.#handOver(),
      ...(reconfiguration && { reconfigure: () => this.#reconfigure(faults.includes('partition')) }),
    }
  }

  #strike(name: string, strike: Strike): void {
    const end = strike()
    if (end === undefined) return
    this.#count(name)
    const mend = (): void => {
      if (this.#mends.delete(mend)) end()
    }
    this.#mends.add(mend)
    this.#group.network.after(this.#random.exponential(this.#random.pick([20, 300, 1_000])), mend)
  }

  #count(name: string): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1)
  }

  /** A leader as often as not. */
  #victim(): GroupMember {
    const { leaders, members } = this.#group
    if (leaders.length > 0 && this.#random.chance(0.4)) return this.#random.pick(leaders).member
    return this.#random.pick([...members.values()].filter(({ isRetired }) => !isRetired))
  }

  #worsen(condition: keyof NetworkConditions, value: number): () => void {
    const { network, shape } = this.#group
    network.change({ [condition]: value })
    return () => network.change({ [condition]: shape.links[condition] })
  }

  #part(isOneWay: boolean): () => void {
    const random = this.#random
    const share = random.pick([0, 0.3])
    const side = new Set([
      this.#victim().id,
      ...[...this.#group.members.keys()].filter(() => random.chance(share)),
    ])
    // A bridge still reaches both sides.
    const bridge = random.chance(0.25) ? this.#victim().id : 0
    const isOutward = random.chance(0.5)
    return this.#group.network.cut(
      (from, to) =>
        from !== bridge &&
        to !== bridge &&
        side.has(from) !== side.has(to) &&
        (!isOneWay || side.has(from) === isOutward),
    )
  }

  /** A connection breaks: its owner knows, and may wrongly think that the other process is gone. */
  #reset(): (() => void) | undefined {
    const owner = this.#victim()
    const peer = this.#victim().id
    if (owner.id === peer) return undefined
    owner.life?.step({ type: 'peerUnreachable', peer, isGone: this.#random.chance(0.2) })
    const mend = this.#group.network.cut((from, to) => from === owner.id && to === peer)
    return () => {
      mend()
      owner.life?.step({ type: 'peerReachable', peer })
    }
  }

  #crash(members: readonly GroupMember[]): () => void {
    const isNoticed = members.length === 1 && this.#random.chance(0.5)
    for (const member of members) this.#group.crash(member, isNoticed)
    return () => {
      for (const member of this.#random.shuffle(members)) this.#group.start(member)
    }
  }

  #slowDisk(member: GroupMember): () => void {
    member.diskSlowness = this.#random.pick([10, 100])
    return () => (member.diskSlowness = 1)
  }

  #handOver(): (() => void) | undefined {
    const { life } = this.#victim()
    if (life === undefined) return undefined
    const { voters } = life.machine.configuration
    if (voters.length > 0 && this.#random.chance(0.6))
      life.step({ type: 'transferLeadership', to: this.#random.pick(voters) })
    else life.step({ type: 'setEligible', eligible: false })
    return () => life.step({ type: 'setEligible', eligible: true })
  }

  #reconfigure(mayPart: boolean): (() => void) | undefined {
    const { leaders } = this.#group
    if (leaders.length === 0) return undefined
    const leader = this.#random.pick(leaders)
    const target = this.#targetOf(leader)
    const old = leader.machine.configuration.voters.filter((id) => id !== leader.member.id)
    leader.step({ type: 'changeConfiguration', id: this.#group.nextId(), target })
    if (!mayPart || this.#random.chance(0.6)) return () => {}
    // The worst moment: the old voters hear nothing of the change, and may decide by themselves.
    return this.#group.network.cut((from, to) => old.includes(from) !== old.includes(to))
  }

  /** Any of the members may stay, go or change its part, and new ones may come. */
  #targetOf({ machine, member }: MemberLife): Configuration {
    const group = this.#group
    const random = this.#random
    const { voters, learners = [] } = machine.configuration
    const room = Math.min(random.pick([0, 1, 1, 2, 4]), maxMembers - group.members.size)
    const fresh = Array.from({ length: room }, () => group.add())
    for (const each of fresh) group.start(each)
    const staying = random.pick([0.4, 0.8, 1])
    const stays = (): boolean => random.chance(staying)
    const kept = voters.filter(stays)
    const others = [
      ...voters.filter((id) => !kept.includes(id) && random.chance(0.3)),
      ...learners.filter(stays),
    ]
    const coming = [...others, ...fresh.map(({ id }) => id)]
    const next: NodeId[] = [...kept, ...coming.filter(() => random.chance(0.6))].slice(0, maxVoters)
    if (next.length === 0) next.push(member.id)
    const hasLearners = protocolCapabilities[group.shape.protocol].learners
    return { voters: next, ...(hasLearners && { learners: coming.filter((id) => !next.includes(id)) }) }
  }

  /** Most mistakes of recovery hide in the moments when leadership changes. */
  #ambush(probability: number): (step: MachineStep) => void {
    return ({ id, effects }) => {
      if (this.#isHealed) return
      const isChange = effects.some(
        (effect) =>
          effect.type === 'stateChanged' || (effect.type === 'persist' && effect.hardState !== undefined),
      )
      if (!isChange || !this.#random.chance(probability)) return
      const member = this.#group.members.get(id) as GroupMember
      const strike: Strike = this.#random.chance(0.6)
        ? () => this.#crash([member])
        : () => this.#group.network.cut((from, to) => from === id || to === id)
      // Some protocols write their hard state all the time, so one ambush waits for the end of the other.
      if (this.#mends.size > 1) return
      this.#group.network.after(this.#random.exponential(this.#random.pick([1, 10, 50])), () => {
        if (!this.#isHealed) this.#strike('ambush', strike)
      })
    }
  }
}
