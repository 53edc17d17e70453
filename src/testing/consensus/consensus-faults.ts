import { protocolCapabilities } from '../../protocols/consensus.ts'
import type { Configuration, NodeId } from '../../protocols/raft/types.ts'
import type { NetworkConditions } from '../machines/message-network.ts'
import type { SeededRandom } from '../world/seeded-random.ts'
import type { ConsensusGroup, GroupMember } from './consensus-group.ts'
import type { MemberLife } from './member-life.ts'
import type { MachineStep } from './subject.ts'

/** `ambush` strikes just after a member changes its term, vote or role. `liars` are Byzantine members, as in PBFT. */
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

/** Begins a fault, and returns a function that ends it. */
type Strike = () => (() => void) | undefined

const maxMembers = 12
const maxVoters = 5

/** Injects overlapping faults into a simulated consensus group, and heals them. */
export class ConsensusFaults {
  readonly counts = new Map<string, number>()
  readonly #group: ConsensusGroup
  readonly #random: SeededRandom
  readonly #activeFaults = new Set<() => void>()
  #isHealed = false

  constructor(group: ConsensusGroup, random: SeededRandom) {
    this.#group = group
    this.#random = random
  }

  /** Call it before the members start. */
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
    for (const mend of [...this.#activeFaults]) mend()
  }

  #strikes(faults: readonly ConsensusFault[]): Readonly<Record<string, Strike>> {
    const random = this.#random
    const { reconfiguration } = protocolCapabilities[this.#group.shape.protocol]
    return {
      loss: () => this.#degradeLinks('lossShare', random.pick([0.02, 0.1, 0.4])),
      duplicate: () => this.#degradeLinks('doubleShare', random.pick([0.05, 0.5])),
      reorder: () => this.#degradeLinks('strayShare', random.pick([0.02, 0.1, 0.5])),
      delay: () => this.#degradeLinks('delayMsMax', random.pick([30, 100, 400])),
      partition: () => this.#partition(false),
      'one-way': () => this.#partition(true),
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
    const heal = (): void => {
      if (this.#activeFaults.delete(heal)) end()
    }
    this.#activeFaults.add(heal)
    this.#group.network.after(this.#random.exponential(this.#random.pick([20, 300, 1_000])), heal)
  }

  #count(name: string): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1)
  }

  /** Picks a member, with a strong bias towards leaders. */
  #victim(): GroupMember {
    const { leaders, members } = this.#group
    if (leaders.length > 0 && this.#random.chance(0.4)) return this.#random.pick(leaders).member
    return this.#random.pick([...members.values()].filter(({ isRetired }) => !isRetired))
  }

  #degradeLinks(condition: keyof NetworkConditions, value: number): () => void {
    const { network, shape } = this.#group
    network.change({ [condition]: value })
    return () => network.change({ [condition]: shape.links[condition] })
  }

  #partition(isOneWay: boolean): () => void {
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

  /** Breaks a connection. Its owner notices, and may wrongly conclude that the other process is gone. */
  #reset(): (() => void) | undefined {
    const owner = this.#victim()
    const peer = this.#victim().id
    if (owner.id === peer) return undefined
    owner.life?.step({ type: 'peerUnreachable', peer, isGone: this.#random.chance(0.2) })
    const heal = this.#group.network.cut((from, to) => from === owner.id && to === peer)
    return () => {
      heal()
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

  #reconfigure(mayPartition: boolean): (() => void) | undefined {
    const { leaders } = this.#group
    if (leaders.length === 0) return undefined
    const leader = this.#random.pick(leaders)
    const target = this.#targetOf(leader)
    const old = leader.machine.configuration.voters.filter((id) => id !== leader.member.id)
    leader.step({ type: 'changeConfiguration', id: this.#group.nextId(), target })
    if (!mayPartition || this.#random.chance(0.6)) return () => {}
    // The worst moment: the old voters hear nothing of the change, and may decide by themselves.
    return this.#group.network.cut((from, to) => old.includes(from) !== old.includes(to))
  }

  /** Draws the next configuration: any member may stay, leave or change its role, and new ones may join. */
  #targetOf({ machine, member }: MemberLife): Configuration {
    const group = this.#group
    const random = this.#random
    const { voters, learners = [] } = machine.configuration
    const newCount = Math.min(random.pick([0, 1, 1, 2, 4]), maxMembers - group.members.size)
    const fresh = Array.from({ length: newCount }, () => group.add())
    for (const each of fresh) group.start(each)
    const stayChance = random.pick([0.4, 0.8, 1])
    const stays = (): boolean => random.chance(stayChance)
    const kept = voters.filter(stays)
    const others = [
      ...voters.filter((id) => !kept.includes(id) && random.chance(0.3)),
      ...learners.filter(stays),
    ]
    const candidates = [...others, ...fresh.map(({ id }) => id)]
    const next: NodeId[] = [...kept, ...candidates.filter(() => random.chance(0.6))].slice(0, maxVoters)
    if (next.length === 0) next.push(member.id)
    const hasLearners = protocolCapabilities[group.shape.protocol].learners
    return { voters: next, ...(hasLearners && { learners: candidates.filter((id) => !next.includes(id)) }) }
  }

  /** Most recovery bugs show only in the moments when the leadership changes. */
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
      // Some protocols write their hard state all the time, so there is no ambush while several faults are active.
      if (this.#activeFaults.size > 1) return
      this.#group.network.after(this.#random.exponential(this.#random.pick([1, 10, 50])), () => {
        if (!this.#isHealed) this.#strike('ambush', strike)
      })
    }
  }
}
