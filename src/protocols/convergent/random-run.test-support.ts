import { assert } from '../../core/base/assert.ts'
import { bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import { MultiPrimaryStyle } from '../multi-primary/multi-primary-style.ts'
import { QuorumStyle } from '../quorum/quorum-style.ts'
import type { NodeId } from '../raft/types.ts'
import { Copies, silenceMs, textsOf } from './copies.test-support.ts'
import type { CopyState } from './copy-state.ts'
import { isAmong, newest } from './entry.ts'
import type { Outcome, Request } from './requests.ts'
import { merged, noStamps, type Stamps } from './stamps.ts'
import type { MakeStyle } from './style.ts'

export const quorum: MakeStyle = (parts) => new QuorumStyle(parts)
export const multiPrimary: MakeStyle = (parts) => new MultiPrimaryStyle(parts)

/** `isRegular`: reads see acknowledged writes, and writes are ordered. `losesDisks`: acknowledged writes are on two. */
export const setups = {
  'quorum 3, 2, 2': { style: quorum, terms: { r: 2, w: 2 }, isRegular: true, losesDisks: true },
  'quorum 3, 1, 3': { style: quorum, terms: { r: 1, w: 3 }, isRegular: true, losesDisks: true },
  'quorum 3, 1, 1': { style: quorum, terms: { r: 1, w: 1 }, isRegular: false, losesDisks: false },
  'sloppy quorum 2, 2, 2': {
    style: quorum,
    terms: { n: 2, r: 2, w: 2, onPartition: 'continue' },
    isRegular: false,
    losesDisks: false,
  },
  'multi-primary': {
    style: multiPrimary,
    terms: { onPartition: 'continue' },
    isRegular: false,
    losesDisks: false,
  },
} as const

type Setup = (typeof setups)[keyof typeof setups]

interface Write {
  readonly text: string | undefined
  readonly startMs: number
  /** Infinite while it is not acknowledged. */
  endMs: number
  writer: NodeId
  stamp: number
}

const registers = ['a', 'b', 'c']
const faultsMs = 12_000

/** Clients on one group while messages are lost, late and out of order, copies crash, move and lose their disks, and clocks disagree. Throws at a broken invariant. */
export class RandomRun {
  readonly counts = { reads: 0, writes: 0, moves: 0, lostDisks: 0, conflicts: 0 }
  readonly #copies: Copies
  readonly #setup: Setup
  readonly #writes = new Map<string, Write[]>(
    registers.map((key) => [key, [{ text: undefined, startMs: -2, endMs: -1, writer: 0, stamp: 0 }]]),
  )
  /** What was acknowledged as added to the cart. */
  readonly #added: string[] = []
  /** By the value written. */
  readonly #causes = new Map<string, Stamps>()
  #isFaulty = true
  #serial = 0
  #lastId = 5

  constructor(setup: Setup, seed: number) {
    this.#setup = setup
    this.#copies = new Copies(setup.style, setup.terms, { seed })
  }

  run(): void {
    const copies = this.#copies
    const { random } = copies
    copies.delayMs = () =>
      this.#isFaulty && random.float() < 0.03 ? random.integer(50, 3_000) : random.integer(1, 15)
    copies.diskMs = () => random.integer(1, random.float() < 0.1 ? 80 : 5)
    if (this.#setup.style === multiPrimary) copies.stepped = (id, state) => this.#checkCausesFirst(id, state)
    for (let i = 0; i < 3; i++) this.#useRegisters(noStamps, new Map())
    for (let i = 0; i < 2; i++) this.#useCart()
    while (copies.nowMs < faultsMs) {
      this.#fault()
      copies.run(random.integer(100, 1_200))
    }
    this.#isFaulty = false
    copies.hearsViews = () => true
    for (const id of copies.disks.keys()) copies.start(id)
    copies.heal(35 * silenceMs)
    this.#checkEnd()
  }

  #pick<T>(list: readonly T[]): T {
    return list[this.#copies.random.integer(0, list.length - 1)] as T
  }

  #fault(): void {
    const copies = this.#copies
    const { random, view } = copies
    const id = this.#pick([...copies.disks.keys()])
    const dice = random.float()
    if (dice < 0.2) {
      const loss = this.#pick([0, 0.05, 0.3])
      const cut = this.#pick([0, 0, id])
      const isOneWay = random.float() < 0.3
      copies.drops = (from, to) => from === cut || (to === cut && !isOneWay) || random.float() < loss
      copies.hearsViews = (each) => each !== cut
    } else if (dice < 0.4) {
      if (copies.running.has(id) && random.float() < 0.5) copies.snapshot(id)
      copies.crash(id)
      copies.after(random.integer(1, 1_500), () => copies.start(id))
    } else if (dice < 0.5) copies.skewsMs.set(id, random.integer(-5_000, 5_000))
    else if (dice < 0.7 && (view.evicted ?? []).length === 0) this.#move()
    else if (dice < 0.75 && this.#setup.losesDisks && !copies.isMoving && view.holders.includes(id)) {
      this.counts.lostDisks += 1
      copies.loseDisk(id)
      copies.move([...view.members.filter((each) => each !== id), ++this.#lastId], [id])
    } else {
      copies.drops = () => false
      copies.hearsViews = () => true
    }
  }

  /** To any nodes, also while a move is under way. A node whose old copy is still there gets none. */
  #move(): void {
    const { view, disks } = this.#copies
    const free = [1, 2, 3, 4, 5].filter((id) => !disks.has(id) && (this.counts.lostDisks === 0 || id > 5))
    const places = new Set([...view.holders, ...view.members, ...free, ++this.#lastId])
    const members = new Set<NodeId>()
    while (members.size < 3) members.add(this.#pick([...places]))
    this.counts.moves += 1
    this.#copies.move([...members])
  }

  #ask(
    op: Request['op'],
    key: string,
    terms: Parameters<Copies['request']>[3],
    done: (outcome: Outcome | undefined, at: NodeId) => void,
  ): void {
    const copies = this.#copies
    if (!this.#isFaulty) return
    const id = copies.running.size === 0 ? undefined : this.#pick([...copies.running.keys()])
    const go = (outcome: Outcome | undefined): void =>
      void copies.after(copies.random.integer(1, 60), () => done(outcome, id ?? 0))
    if (id === undefined) return go(undefined)
    copies.ask(id, copies.request(id, op, key, terms), (answer) =>
      go(answer === undefined || 'error' in answer ? undefined : answer),
    )
  }

  /** One session. `seen`: the stamp of what it last wrote or read of each key. */
  #useRegisters(floor: Stamps, seen: Map<string, number>): void {
    const copies = this.#copies
    const key = this.#pick(registers)
    const startMs = copies.nowMs
    const dice = copies.random.float()
    const next = (outcome: Outcome | undefined): void => {
      const kept = new Map([...floor].filter(([writer]) => outcome?.forget.includes(writer) !== true))
      this.#useRegisters(merged(kept, outcome?.floor ?? noStamps), seen)
    }
    if (dice < 0.55) {
      const isOfSession = dice < 0.3
      return this.#ask('read', key, isOfSession ? { floor, r: 1 } : {}, (outcome) => {
        if (outcome !== undefined) this.#checkRead(key, outcome, startMs, isOfSession ? seen : undefined)
        next(outcome)
      })
    }
    const text = dice < 0.7 ? undefined : `v${++this.#serial}`
    const write: Write = { text, startMs, endMs: Infinity, writer: 0, stamp: Infinity }
    this.#writes.get(key)?.push(write)
    this.#ask(
      'write',
      key,
      { floor, value: text === undefined ? undefined : bytesFromText(text) },
      (outcome, writer) => {
        if (outcome !== undefined) {
          this.counts.writes += 1
          assert(outcome.stamp > (seen.get(key) ?? 0), "a session's write comes after what it has seen")
          Object.assign(write, { endMs: copies.nowMs, writer, stamp: outcome.stamp })
          seen.set(key, outcome.stamp)
        }
        next(outcome)
      },
    )
  }

  /** Dynamo's shopping cart: read all siblings, add one thing to their union, and write that in their place. */
  #useCart(): void {
    this.#ask('read', 'cart', {}, (read) => {
      if (read === undefined) return this.#useCart()
      const thing = `t${++this.#serial}`
      const value = bytesFromText([...cartOf(read), thing].join())
      const replaces = read.items[0]?.[1].versions ?? []
      this.#ask('write', 'cart', { value, replaces, keepsSiblings: true }, (written) => {
        if (written !== undefined) this.#added.push(thing)
        this.#copies.after(100, () => this.#useCart())
      })
    })
  }

  #checkRead(key: string, outcome: Outcome, startMs: number, seen: Map<string, number> | undefined): void {
    this.counts.reads += 1
    const writes = this.#writes.get(key) ?? []
    const [text] = textsOf(outcome)
    const entry = outcome.items[0]?.[1]
    const candidates = writes.filter((write) => write.text === text)
    if (seen !== undefined) {
      const stamp =
        entry === undefined ? Math.max(...candidates.map((each) => each.stamp)) : newest(entry).stamp
      assert(stamp >= (seen.get(key) ?? 0), 'a session reads its writes, and never goes back', { key, text })
      if (entry !== undefined) seen.set(key, stamp)
    } else if (this.#setup.isRegular) {
      const lastBeganMs = Math.max(
        ...writes.filter(({ endMs }) => endMs < startMs).map((each) => each.startMs),
      )
      const isCurrent = candidates.some(({ endMs }) => endMs >= lastBeganMs)
      assert(isCurrent, 'with R + W > N a read sees the last acknowledged write', { key, text, startMs })
    }
  }

  /** The causes of a write are what its copy knew when it took it. */
  #checkCausesFirst(id: NodeId, state: CopyState): void {
    for (const key of [...registers, 'cart']) {
      const version = state.get(key)?.versions[0]
      if (version?.value === undefined || !isAmong(version, state.known)) continue
      const text = textFromBytes(version.value)
      const causes = this.#causes.get(text) ?? state.known
      this.#causes.set(text, causes)
      for (const [other, writes] of this.#writes) {
        const cause = writes.findLast((each) => isAmong(each, causes))
        const held = state.get(other)
        if (cause !== undefined && held !== undefined)
          assert(newest(held).stamp >= cause.stamp, 'no write is delivered before its causes', {
            id,
            key,
            other,
          })
      }
    }
  }

  #checkEnd(): void {
    const copies = this.#copies
    assert(!copies.isMoving, 'a move ends', { view: copies.view })
    const [first = 0, ...others] = copies.view.holders
    for (const id of others) {
      const isSame = copies.state(id).tree.tops().join() === copies.state(first).tree.tops().join()
      assert(isSame, 'the copies converge', { first, id })
    }
    for (const id of copies.view.holders) {
      assert(copies.state(id).tombstones === 0, 'tombstones end', { id })
      assert(copies.machine(id).hints === 0, 'hints are handed off', { id })
      this.counts.conflicts += copies.state(id).conflicts
    }
    for (const [key, writes] of this.#writes) {
      const outcome = copies.call(first, 'read', key)
      const [text] = textsOf(outcome)
      const entry = outcome.items[0]?.[1]
      const stamp =
        entry === undefined
          ? Math.max(...writes.filter((each) => each.text === text).map((each) => each.stamp))
          : newest(entry).stamp
      const isLast = writes.every((write) => write.endMs === Infinity || write.stamp <= stamp)
      assert(isLast, 'no acknowledged write or delete is lost', { key, text })
    }
    const cart = cartOf(copies.call(first, 'read', 'cart'))
    const lost = this.#added.filter((thing) => !cart.has(thing))
    assert(lost.length === 0, 'nothing that was added to the cart is lost', { lost })
  }
}

function cartOf(outcome: Outcome): Set<string> {
  return new Set(textsOf(outcome).flatMap((text) => text?.split(',') ?? []))
}
