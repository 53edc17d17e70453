import { assert } from '../../core/base/assert.ts'
import { bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import { HeldMessages } from '../../testing/consensus/held-messages.ts'
import { VirtualTime } from '../../testing/world/virtual-time.ts'
import type { GroupView, MachineEffect, MachineEvent } from '../machine.ts'
import { SeededRandom } from '../raft/raft-cluster.test-support.ts'
import type { Entry, Message, NodeId } from '../raft/types.ts'
import { ConvergentMachine } from './convergent-machine.ts'
import { CopyState } from './copy-state.ts'
import { newest } from './entry.ts'
import { type Body, decodeEnvelope } from './messages.ts'
import type { Answer, ClearRequest, Outcome, ReadRequest, Request, WriteRequest } from './requests.ts'
import { noStamps } from './stamps.ts'
import type { MakeStyle } from './style.ts'
import { isMoving } from './view.ts'

export const silenceMs = 400
const heartbeatMs = 100
const startMs = 1_800_000_000_000

interface Disk {
  readonly isFounder: boolean
  snapshot: { readonly index: number; readonly chunks: readonly Uint8Array[] } | undefined
  entries: Entry[]
}

interface Running {
  readonly machine: ConvergentMachine
  readonly state: CopyState
  readonly asked: Map<number, (answer: Answer | undefined) => void>
  readonly held: HeldMessages
  writtenMs: number
  tickMs: number
  appliedIndex: number
}

type Terms = Partial<Omit<ReadRequest, 'op'> & Omit<WriteRequest, 'op'>>

/** Copies of one group over a network and disks of make-believe, with group 1 as a variable. All chance comes from the seed. */
export class Copies extends VirtualTime {
  readonly random: SeededRandom
  readonly running = new Map<NodeId, Running>()
  readonly disks = new Map<NodeId, Disk>()
  readonly skewsMs = new Map<NodeId, number>()
  view: GroupView
  /** Whether a message is lost. */
  drops: (from: NodeId, to: NodeId, body: Body) => boolean = () => false
  delayMs: () => number = () => 1
  diskMs: () => number = () => 1
  /** Whether the node is in touch with group 1. */
  hearsViews: (id: NodeId) => boolean = () => true
  stepped: (id: NodeId, state: CopyState) => void = () => {}
  readonly #style: MakeStyle
  readonly #terms: Terms
  #requests = 0

  constructor(style: MakeStyle, terms: Terms, { seed = 1, ids = [1, 2, 3] } = {}) {
    super()
    this.random = new SeededRandom(seed)
    this.#style = style
    this.#terms = { n: ids.length, ...terms }
    this.view = { revision: 1, members: ids, holders: ids, minInSync: 1, sync: { epoch: 1, inSync: ids } }
    for (const id of ids) this.disks.set(id, { isFounder: true, snapshot: undefined, entries: [] })
    for (const id of ids) this.start(id)
    this.#lookAfterGroup()
    this.run(3 * heartbeatMs)
  }

  get isMoving(): boolean {
    return isMoving({ ...this.view, evicted: [] })
  }

  state(id: NodeId): CopyState {
    return this.#copy(id).state
  }

  machine(id: NodeId): ConvergentMachine {
    return this.#copy(id).machine
  }

  /** What the copy itself has. */
  valueAt(id: NodeId, key: string): string | undefined {
    const entry = this.state(id).get(key)
    const value = entry === undefined ? undefined : newest(entry).value
    return value === undefined ? undefined : textFromBytes(value)
  }

  run(forMs: number, isDone = (): boolean => false): void {
    if (!isDone()) this.runUntil(this.nowMs + forMs, isDone)
  }

  /** Cuts these off from the others, and waits until all have noticed. */
  isolate(...ids: NodeId[]): void {
    this.drops = (from, to) => ids.includes(from) !== ids.includes(to)
    this.run(silenceMs + 2 * heartbeatMs)
  }

  heal(forMs = 10 * silenceMs): void {
    this.drops = () => false
    this.run(forMs)
  }

  start(id: NodeId): void {
    const disk = this.disks.get(id)
    if (disk === undefined || this.running.has(id)) return
    const state = new CopyState()
    for (const chunk of disk.snapshot?.chunks ?? []) state.restore(chunk)
    const restored = {
      hardState: { term: 0, vote: 0 },
      entries: [...disk.entries],
      initialConfiguration: { voters: disk.isFounder ? [id] : [] },
      snapshot: disk.snapshot && { index: disk.snapshot.index, term: 1, configuration: { voters: [] } },
    }
    const options = { id, heartbeatMs, electionTimeoutMs: silenceMs }
    const machine = new ConvergentMachine(
      { state, style: this.#style },
      options,
      restored,
      this.random,
      this.nowMs,
    )
    const appliedIndex = disk.snapshot?.index ?? 0
    const copy = {
      machine,
      state,
      asked: new Map(),
      held: new HeldMessages((message) => this.#send(message)),
      writtenMs: 0,
      tickMs: -1,
      appliedIndex,
    }
    this.running.set(id, copy)
    this.step(id, this.hearsViews(id) ? { type: 'view', view: this.view } : { type: 'tick' })
  }

  /** What is not on its disk is lost. */
  crash(id: NodeId): void {
    const copy = this.running.get(id)
    this.running.delete(id)
    for (const done of copy?.asked.values() ?? []) done(undefined)
  }

  loseDisk(id: NodeId): void {
    this.crash(id)
    this.disks.delete(id)
  }

  /** Of the state as it is, which may be ahead of the journal on the disk. */
  snapshot(id: NodeId): void {
    const { state, appliedIndex: index } = this.#copy(id)
    const disk = this.disks.get(id) as Disk
    if (index === 0) return
    disk.snapshot = { index, chunks: [...state.snapshot()] }
    disk.entries = disk.entries.filter((entry) => entry.index > index)
    this.step(id, {
      type: 'compacted',
      snapshot: { index, term: 1, configuration: { voters: [] } },
      keepEntries: 0,
    })
  }

  move(members: readonly NodeId[], evicted: readonly NodeId[] = []): void {
    const known = [...this.view.members, ...this.view.holders]
    this.#decide({ members, evicted })
    for (const id of members.filter((each) => !known.includes(each))) {
      this.loseDisk(id)
      this.disks.set(id, { isFounder: false, snapshot: undefined, entries: [] })
      this.start(id)
    }
  }

  /** `undefined`: the copy has died. */
  ask(id: NodeId, request: Request, done: (answer: Answer | undefined) => void): void {
    const number = this.#requests++
    this.#copy(id).asked.set(number, done)
    this.step(id, { type: 'request', id: number, request })
  }

  request(id: NodeId, op: Request['op'], key: string, terms: Terms = {}): Request {
    const wallMs = startMs + this.nowMs + (this.skewsMs.get(id) ?? 0)
    const defaults = { key, end: `${key}\0`, floor: noStamps, wallMs, onPartition: 'read-only', r: 1, w: 1 }
    const rest = { limit: Infinity, isDescending: false, keysOnly: false, keepsSiblings: false, after: [] }
    return { ...defaults, ...rest, ...this.#terms, ...terms, op } as ReadRequest | WriteRequest | ClearRequest
  }

  /** Runs until it is answered, and throws its error. */
  call(id: NodeId, op: Request['op'], key: string, terms?: Terms): Outcome {
    let answer: Answer | undefined
    this.ask(id, this.request(id, op, key, terms), (given) => (answer = given))
    this.run(10 * silenceMs, () => answer !== undefined)
    assert(answer !== undefined, 'a call is answered')
    if ('error' in answer) throw answer.error
    return answer
  }

  put(id: NodeId, key: string, text: string, terms?: Terms): Outcome {
    return this.call(id, 'write', key, { value: bytesFromText(text), ...terms })
  }

  get(id: NodeId, key: string, terms?: Terms): string | undefined {
    return textsOf(this.call(id, 'read', key, terms))[0]
  }

  step(id: NodeId, event: MachineEvent): void {
    const copy = this.#copy(id)
    const effects = copy.machine.step(event, this.nowMs)
    this.stepped(id, copy.state)
    for (const effect of effects) this.#perform(id, copy, effect)
    const dueMs = copy.machine.nextDeadlineMs
    if (dueMs === copy.tickMs || dueMs === Infinity) return
    copy.tickMs = dueMs
    this.#later(id, copy, Math.max(0, dueMs - this.nowMs), () => this.step(id, { type: 'tick' }))
  }

  #copy(id: NodeId): Running {
    const copy = this.running.get(id)
    assert(copy !== undefined, 'the copy runs', { id })
    return copy
  }

  #later(id: NodeId, copy: Running, delayMs: number, run: () => void): void {
    this.after(delayMs, () => (this.running.get(id) === copy ? run() : undefined))
  }

  #perform(id: NodeId, copy: Running, effect: MachineEffect): void {
    if (effect.type === 'send') copy.held.send(effect)
    else if (effect.type === 'answer') {
      const done = copy.asked.get(effect.id)
      assert(done !== undefined, 'a request is answered once')
      copy.asked.delete(effect.id)
      done(effect.answer as Answer)
    } else if (effect.type === 'apply') {
      for (const { index } of effect.entries)
        assert(index === ++copy.appliedIndex, 'entries are applied in order')
    } else if (effect.type === 'persist') {
      copy.writtenMs = Math.max(copy.writtenMs, this.nowMs + this.diskMs())
      this.#later(id, copy, copy.writtenMs - this.nowMs, () => {
        this.disks.get(id)?.entries.push(...effect.entries)
        copy.held.persisted(effect.sequence)
        this.step(id, { type: 'persisted', sequence: effect.sequence })
      })
    }
  }

  #send(message: Message): void {
    assert(message.type === 'protocol', 'a convergent machine sends no entries')
    const { from, to, data } = message
    if (this.drops(from, to, decodeEnvelope(data).body)) return
    this.after(this.delayMs(), () => {
      if (this.running.has(to)) this.step(to, { type: 'receive', message })
    })
  }

  #decide(change: Partial<GroupView>): void {
    this.view = { ...this.view, ...change, revision: this.view.revision + 1 }
  }

  /** What the duties of each node do: show the view, report the end of a move, and give up a copy that has left. */
  #lookAfterGroup(): void {
    for (const [id, { machine }] of [...this.running]) {
      if (!this.hearsViews(id)) continue
      const { members, holders } = this.view
      this.step(id, { type: 'view', view: this.view })
      if (!members.includes(id) && !holders.includes(id)) this.loseDisk(id)
      else if (
        this.isMoving &&
        machine.status().role === 'leader' &&
        machine.configuration.outgoingVoters === undefined
      )
        this.#decide({ holders: members, evicted: [] })
    }
    this.after(silenceMs / 2, () => this.#lookAfterGroup())
  }
}

/** The versions of the one key that was read, newest first. */
export function textsOf({ items }: Outcome): (string | undefined)[] {
  return (items[0]?.[1].versions ?? []).map(({ value }) =>
    value === undefined ? undefined : textFromBytes(value),
  )
}
