import { bytesFromText } from '../../core/base/bytes.ts'
import { ClusterView } from '../../testing/invariants/cluster-view.ts'
import { createSyncInvariants } from '../../testing/invariants/raft-invariants.ts'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import type { GroupMachine, GroupView, MachineEffect, MachineEvent, MakeMachine } from '../machine.ts'
import { type EffectOf, ManualMember } from '../manual-member.test-support.ts'
import type { Message, NodeId } from '../raft/types.ts'
import { hasMoved } from './view-rules.ts'

export const timeoutMs = 1_000
const heartbeatMs = 100

class Copy extends ManualMember {
  seenRevision = 0

  /** A snapshot counts as sent at once. The next heartbeat shows whether it has arrived. */
  protected override perform(effect: MachineEffect): MachineEvent | undefined {
    const next = super.perform(effect)
    if (effect.type !== 'sendSnapshot') return next
    return { type: 'snapshotSent', to: effect.to, index: this.disk.snapshotIndex, ok: true }
  }
}

/** Copies of one group and what group 1 keeps of it, moved by hand. Every step is judged by the invariants of the simulator, which throw. */
export class ScriptedGroup {
  view: GroupView
  nowMs = 0
  /** Messages on their way, and all that were ever sent. */
  readonly network: Message[] = []
  readonly sent: Message[] = []
  /** Questions on their way to group 1. */
  readonly claims: (EffectOf<'changeView'> & { readonly from: NodeId })[] = []
  /** Why a proposal was refused, or the index that a read may be served at; by id. */
  readonly outcomes = new Map<number, string | number>()
  /** What {@link settle} leaves undone. */
  isLost: (message: Message) => boolean = () => false
  readonly stalledDisks = new Set<NodeId>()
  /** These neither reach group 1 nor hear from it. */
  readonly awayFromMaster = new Set<NodeId>()
  readonly copies = new Map<NodeId, Copy>()
  readonly judge: ClusterView
  readonly #make: MakeMachine
  readonly #random = new SeededRandom(1)
  #nextId = 1

  constructor(make: MakeMachine, members: readonly NodeId[], minInSync: number) {
    this.#make = make
    this.view = { revision: 1, members, holders: members, minInSync, sync: { epoch: 1, inSync: members } }
    const invariants = createSyncInvariants(() => this.view)
    this.judge = new ClusterView(members, invariants, (violation) => {
      throw violation
    })
    for (const id of members) this.start(id)
  }

  get inSync(): readonly NodeId[] {
    return this.view.sync.inSync
  }

  get running(): NodeId[] {
    return [...this.copies].filter(([, { isUp }]) => isUp).map(([id]) => id)
  }

  get leaders(): NodeId[] {
    return this.running.filter((id) => this.machine(id).status().role === 'leader')
  }

  copy(id: NodeId): Copy {
    return this.copies.get(id) as Copy
  }

  machine(id: NodeId): GroupMachine {
    return this.copy(id).machine
  }

  start(id: NodeId, view: GroupView = this.view): void {
    if (this.copies.has(id)) this.copy(id).restart()
    else this.copies.set(id, this.#createCopy(id))
    this.judge.started(id)
    this.show(id, view)
  }

  /** What was not written is lost. `isNoticed`: the others learn at once that its process is no more. */
  crash(id: NodeId, isNoticed = false): void {
    Object.assign(this.copy(id), { isUp: false, seenRevision: 0 })
    if (isNoticed)
      for (const other of this.running) this.step(other, { type: 'peerUnreachable', peer: id, isGone: true })
  }

  /** No message passes between these and the others. */
  cutOff(...ids: NodeId[]): void {
    this.isLost = ({ from, to }) => ids.includes(from) !== ids.includes(to)
  }

  heal(): void {
    this.isLost = () => false
    this.awayFromMaster.clear()
    this.stalledDisks.clear()
  }

  propose(at: NodeId, command: string): number {
    const id = this.#nextId++
    this.step(at, { type: 'propose', id, data: [bytesFromText(command)] })
    return id
  }

  read(at: NodeId): number {
    const id = this.#nextId++
    this.step(at, { type: 'read', id })
    return id
  }

  /** Takes a snapshot, and cuts the whole log. */
  compact(id: NodeId): void {
    const { appliedIndex, persistedIndex } = this.machine(id).status()
    this.copy(id).compact(0, Math.min(appliedIndex, persistedIndex))
  }

  move(members: readonly NodeId[]): void {
    const dropped = this.view.members.filter((id) => !members.includes(id))
    this.#change({ members, holders: [...new Set([...this.view.holders, ...dropped])] })
    for (const id of members) if (!this.copies.has(id)) this.start(id)
  }

  /** As the leader of the newest epoch reports it. Those who have left lose their logs, and keep their epoch. */
  endMove(): void {
    const { members, holders, sync, revision } = this.view
    const reporter = this.copy(sync.inSync[0] as NodeId)
    const status = reporter.machine.status()
    const isReady = reporter.isUp && status.committedInTerm && status.term === sync.epoch
    if (!isReady || reporter.seenRevision < revision || !hasMoved(this.view)) return
    if (holders.toSorted((a, b) => a - b).join() === members.toSorted((a, b) => a - b).join()) return
    this.#change({ holders: members })
    for (const id of holders.filter((each) => !members.includes(each))) {
      while (this.persist(id));
      this.crash(id)
      this.judge.givenUp(id)
      this.copy(id).loseLog()
      this.start(id)
    }
  }

  show(id: NodeId, view: GroupView = this.view): void {
    const copy = this.copy(id)
    if (!copy.isUp || copy.seenRevision >= view.revision) return
    copy.seenRevision = view.revision
    this.step(id, { type: 'view', view })
  }

  /** Compare-and-set. */
  decide({ revision, sync }: EffectOf<'changeView'>): void {
    if (revision === this.view.revision) this.#change({ sync })
  }

  deliver(message: Message): void {
    if (this.copies.has(message.to)) this.step(message.to, { type: 'receive', message })
  }

  /** The oldest write of the copy reaches its disk. Returns whether there was one. */
  persist(id: NodeId): boolean {
    return this.copy(id).isUp && this.copy(id).write(1)
  }

  /** Everything happens that can without time passing. */
  settle(): void {
    for (let steps = -1; steps !== this.judge.steps;) {
      steps = this.judge.steps
      for (const id of this.running) if (!this.stalledDisks.has(id)) this.persist(id)
      for (const message of this.network.splice(0)) if (!this.isLost(message)) this.deliver(message)
      for (const claim of this.claims.splice(0)) if (!this.awayFromMaster.has(claim.from)) this.decide(claim)
      for (const id of this.running) if (!this.awayFromMaster.has(id)) this.show(id)
    }
  }

  /** Lets time pass, and ticks those whose deadline has come. */
  advance(ms: number): void {
    this.nowMs += ms
    for (const id of this.running)
      if (this.machine(id).nextDeadlineMs <= this.nowMs) this.step(id, { type: 'tick' })
  }

  run(ms: number): void {
    this.settle()
    for (let passedMs = 0; passedMs < ms; passedMs += heartbeatMs / 2) {
      this.advance(heartbeatMs / 2)
      this.settle()
    }
  }

  step(id: NodeId, event: MachineEvent): void {
    this.copy(id).step(event)
  }

  #createCopy(id: NodeId): Copy {
    const options = { id, electionTimeoutMs: timeoutMs, heartbeatMs, messageBytesMax: 100 }
    const initial = { voters: [] }
    return new Copy(id, initial, {
      disk: 'raft',
      reportsApplied: true,
      make: (restored, nowMs) => this.#make(options, restored, this.#random, nowMs),
      nowMs: () => this.nowMs,
      send: (message) => {
        this.network.push(message)
        this.sent.push(message)
      },
      stepped: (event, effects) => {
        this.judge.stepped(this.nowMs, id, event, effects, this.machine(id))
        for (const effect of effects) this.#note(id, effect)
      },
    })
  }

  #change(change: Partial<GroupView>): void {
    this.view = { ...this.view, ...change, revision: this.view.revision + 1 }
  }

  #note(id: NodeId, effect: MachineEffect): void {
    if (effect.type === 'changeView') this.claims.push({ ...effect, from: id })
    if (effect.type === 'proposalsDropped') this.outcomes.set(effect.id, effect.reason)
    if (effect.type === 'readDropped') this.outcomes.set(effect.id, 'dropped')
    if (effect.type === 'readReady') this.outcomes.set(effect.id, effect.index)
    if (effect.type === 'peerLostData') throw new Error(`${id} says that ${effect.peer} has lost data`)
  }
}

/** A group whose first leader is established, and has committed `a`. */
export function servingGroup(
  make: MakeMachine,
  members: readonly NodeId[],
  minInSync: number,
): ScriptedGroup {
  const group = new ScriptedGroup(make, members, minInSync)
  group.run(heartbeatMs)
  group.propose(members[0] as NodeId, 'a')
  group.run(heartbeatMs)
  group.sent.length = 0
  return group
}

/** The ways that entries have taken since the last call, such as `1>2`, each once. */
export function takeHops(group: ScriptedGroup): string[] {
  const carrying = group.sent
    .splice(0)
    .filter((each) => each.type === 'appendEntries' && each.entries.length > 0)
  return [...new Set(carrying.map(({ from, to }) => `${from}>${to}`))]
}
