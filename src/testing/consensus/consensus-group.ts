import type { ConsensusProtocol } from '../../protocols/consensus.ts'
import type { MachineEvent, MakeMachine } from '../../protocols/machine.ts'
import type { Configuration, Message, NodeId, RaftOptions } from '../../protocols/raft/types.ts'
import { MessageNetwork, type NetworkConditions, type Packet } from '../machines/message-network.ts'
import type { SeededRandom } from '../world/seeded-random.ts'
import { MemberDisk } from './member-disk.ts'
import { MemberLife } from './member-life.ts'
import { OneLog } from './one-log.ts'
import type { MachineStep, Subject, SubjectRun } from './subject.ts'

export interface GroupShape {
  readonly protocol: ConsensusProtocol
  readonly nodes: number
  readonly liars: readonly NodeId[]
  readonly machine: Partial<Omit<RaftOptions, 'id'>>
  readonly links: Required<NetworkConditions>
  readonly diskMsMean: number
  readonly snapshotEntries: number
  readonly keepEntries: number
}

/** One member, across its restarts. */
export interface GroupMember {
  readonly id: NodeId
  readonly initialConfiguration: Configuration
  readonly disk: MemberDisk
  readonly isLiar: boolean
  /** Absent while it is down. */
  life: MemberLife | undefined
  starts: number
  /** True once it has been removed. It never starts again. */
  isRetired: boolean
  clockRate: number
  diskSlowness: number
}

/** Runs one protocol's state machines with simulated disks and links. A violation is thrown by `network.runUntil`. */
export class ConsensusGroup {
  readonly network: MessageNetwork<Packet<Message>>
  readonly shape: GroupShape
  readonly random: SeededRandom
  readonly subject: Subject
  readonly log: OneLog
  readonly make: MakeMachine
  readonly members = new Map<NodeId, GroupMember>()
  /** Counts rare events that some runs should reach. */
  readonly counts = new Map<string, number>()
  /** Each is called for every step, before the invariants are checked. */
  readonly watchers: ((step: MachineStep) => void)[] = []
  readonly #run: SubjectRun
  #lastId = 0

  /** The founding members are down until `start` is called for them. */
  constructor(shape: GroupShape, subject: Subject, random: SeededRandom) {
    this.shape = shape
    this.random = random
    this.subject = subject
    const founders = Array.from({ length: shape.nodes }, (_, i) => i + 1)
    this.log = new OneLog({ voters: founders }, shape.liars)
    this.network = new MessageNetwork(random.fork('links'), shape.links, ({ message }) =>
      this.members.get(message.to)?.life?.step({ type: 'receive', message }),
    )
    this.#run = this.subject.setUp({
      random: random.fork('subject'),
      founders,
      liars: shape.liars,
      diskOf: (id) => (this.members.get(id) as GroupMember).disk,
      reached: (what) => this.reached(what),
    })
    this.make = this.#run.make
    for (const _ of founders) this.add({ voters: founders })
  }

  /** The members that are running or paused. */
  get lives(): MemberLife[] {
    return [...this.members.values()].flatMap(({ life }) => life ?? [])
  }

  /** Members that believe they lead. */
  get leaders(): MemberLife[] {
    return this.lives.filter(({ machine }) => machine.status().role === 'leader')
  }

  /** Adds a member, which is down at first. With an empty configuration, it waits to be added by a leader. */
  add(initialConfiguration: Configuration = { voters: [] }): GroupMember {
    const id = this.members.size + 1
    const member = {
      id,
      initialConfiguration,
      disk: new MemberDisk(this.shape.protocol),
      isLiar: this.shape.liars.includes(id),
      life: undefined,
      starts: 0,
      isRetired: false,
      clockRate: 1,
      diskSlowness: 1,
    }
    this.members.set(id, member)
    return member
  }

  start(member: GroupMember): void {
    if (member.life !== undefined || member.isRetired) return
    const others = this.lives
    const life = new MemberLife(this, member)
    member.life = life
    life.step({ type: 'tick' })
    for (const other of others) {
      this.#tell(other, { type: 'peerReachable', peer: member.id })
      this.#tell(life, { type: 'peerReachable', peer: other.member.id })
    }
  }

  /** `isNoticed`: the other members are told that the process is gone. */
  crash(member: GroupMember, isNoticed: boolean): void {
    if (member.life === undefined) return
    member.life.crash()
    member.life = undefined
    if (!isNoticed) return
    for (const other of this.lives)
      this.#tell(other, { type: 'peerUnreachable', peer: member.id, isGone: true })
  }

  retire(member: GroupMember): void {
    member.isRetired = true
    this.reached('membersRemoved')
    this.crash(member, true)
  }

  /** A unique id for a proposal, a read or a snapshot transfer. */
  nextId(): number {
    return ++this.#lastId
  }

  diskMs({ diskSlowness }: GroupMember): number {
    return this.random.exponential(this.shape.diskMsMean * diskSlowness)
  }

  stepped(step: MachineStep): void {
    for (const watch of this.watchers) watch(step)
    if (this.shape.liars.includes(step.id)) return
    this.#run.check?.(step)
    if (this.#run.isUnordered !== true) this.log.stepped(step)
  }

  /** The member's state was replaced by a snapshot. */
  restored({ id, isLiar }: GroupMember, index: number, state: number): void {
    this.reached('snapshotsInstalled')
    if (!isLiar) this.log.expectState(id, index, state)
  }

  reached(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1)
  }

  #tell(life: MemberLife, event: MachineEvent): void {
    life.after(this.shape.links.delayMsMax, () => life.step(event))
  }
}
