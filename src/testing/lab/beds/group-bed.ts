import type { ConsensusProtocol } from '../../../protocols/consensus.ts'
import type { Message } from '../../../protocols/raft/types.ts'
import { ConsensusGroup, type GroupMember } from '../../consensus/consensus-group.ts'
import type { MemberLife } from '../../consensus/member-life.ts'
import type { Subject } from '../../consensus/subject.ts'
import type { VirtualTime } from '../../world/virtual-time.ts'
import type { Bench } from '../bed.ts'
import { type Description, maxDelayMs, minDelayMs } from '../lab-network.ts'

/** What the lab needs to know of a protocol whose machine is a `GroupMachine`. */
export interface GroupKind extends Pick<Subject, 'setUp'> {
  /** The protocol whose rules the log on disk follows. */
  readonly disk: ConsensusProtocol
  describe(message: Message): Description
}

export const heartbeatMs = 200
export const electionTimeoutMs = 600
const diskMs = 3

/** The simulator's group on the lab's network. It takes no snapshots, so each log stays whole. */
class LabGroup extends ConsensusGroup {
  constructor(bench: Bench, kind: GroupKind, liars: readonly number[]) {
    const shape = {
      protocol: kind.disk,
      nodes: bench.ids.length,
      liars,
      machine: { electionTimeoutMs, heartbeatMs },
      links: { delayMsMin: minDelayMs, delayMsMax: maxDelayMs, lossShare: 0, doubleShare: 0, strayShare: 0 },
      diskMsMean: diskMs,
      snapshotEntries: Infinity,
      keepEntries: 0,
    }
    const subject: Subject = {
      sizes: [],
      setUp: kind.setUp,
      kindOf: (message) => kind.describe(message).kind,
    }
    super(shape, subject, bench.random.fork('group'))
    this.network.carrier = ({ from, to, message }, _, deliver) =>
      bench.network.send(from, to, kind.describe(message), deliver)
  }

  override diskMs(): number {
    return diskMs
  }
}

/** The base of the lab's fixtures for consensus, chain and quorum protocols. */
export class GroupBed {
  readonly time: VirtualTime
  protected readonly bench: Bench
  protected readonly group: ConsensusGroup
  #stepped = new Set<number>()

  /** `liars` may grow during the run. */
  constructor(bench: Bench, kind: GroupKind, liars: readonly number[] = []) {
    this.bench = bench
    this.group = new LabGroup(bench, kind, liars)
    this.time = this.group.network
    this.group.watchers.push(({ id }) => this.#stepped.add(id))
  }

  begin(): void {
    for (const id of this.bench.ids) this.revive(id)
  }

  /** Crashes a node. The others notice only that it is silent. */
  kill(id: number): void {
    this.group.crash(this.member(id), false)
  }

  revive(id: number): void {
    this.group.start(this.member(id))
  }

  settle(): Iterable<number> {
    const stepped = this.#stepped
    this.#stepped = new Set()
    return stepped
  }

  protected member(id: number): GroupMember {
    return this.group.members.get(id) as GroupMember
  }

  protected life(id: number): MemberLife {
    return this.member(id).life as MemberLife
  }
}
