import { bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import { type ChordHash, chordIdEnd } from '../../protocols/chord/identifiers.ts'
import type { ChordId } from '../../protocols/chord/types.ts'
import { SeededRandom } from '../world/seeded-random.ts'
import { calm, ChordRing, isIdeal, mayCrash, ringViolation } from './chord-ring.ts'
import type { MachineReport, MachineRun } from './machine-run.ts'

/** `join`, `leave` and `crash` keep Zave's assumption that no message is lost or late. The others break it. */
export const chordFaults = ['join', 'leave', 'crash', 'loss', 'delay', 'partition'] as const
export type ChordFault = (typeof chordFaults)[number]

const churnFaults: ReadonlySet<ChordFault> = new Set(['join', 'leave', 'crash'])

export interface ChordRunOptions extends MachineRun<ChordFault> {
  readonly hash: ChordHash
}

export interface ChordRunReport extends MachineReport {
  readonly joins: number
  readonly leaves: number
  readonly crashes: number
  readonly keys: number
}

const maxSuccessors = 4
const options = {
  successorsMax: maxSuccessors,
  copies: 3,
  stabiliseMs: 500,
  fixFingersMs: 500,
  timeoutMs: 250,
  refreshMs: 5_000,
}
const maxKeys = 30
const maxMembers = 24
/** The number of events between two checks of the whole ring. */
const checkEvery = 5
/** Lost replicas are restored within this time, so crashes are kept further apart. */
const repairMs = 4_000

/**
 * Simulates one seed of churn. It checks Zave's invariants after every fifth event. After the churn, the ring must
 * become ideal, and every node must find each acknowledged key with its last value. If loss, delay or partitions made
 * live nodes look dead, only the final checks apply, and any value that was put counts.
 */
export function simulateChord({ seed, hash, faults, nodes, seconds = 60 }: ChordRunOptions): ChordRunReport {
  const random = new SeededRandom(seed)
  const size = nodes ?? random.integer(6, 16)
  const ring = new ChordRing(random.fork('network'), hash, options)
  const run = new ChordRun(ring, faults, random.fork('churn'), size)
  const violation = run.judge(seconds * 1_000)
  const { joins, leaves, crashes, stored } = run
  return {
    seed,
    nodes: size,
    violation,
    joins,
    leaves,
    crashes,
    keys: stored.size,
    virtualMs: ring.network.nowMs,
    messages: ring.network.sentCount,
  }
}

class ChordRun {
  readonly ring: ChordRing
  /** The values that each key may have: the last acknowledged (or any, after false suspicions), and uncertain ones. */
  readonly stored = new Map<string, Set<string>>()
  joins = 0
  leaves = 0
  crashes = 0
  readonly #faults: readonly ChordFault[]
  /** True if every node that looks dead is dead. */
  readonly #hasNoFalseSuspicions: boolean
  readonly #random: SeededRandom
  readonly #keysInFlight = new Set<string>()
  readonly #uncertainValues = new Map<string, Set<string>>()
  #value = 0
  #lastCrashMs = 0
  #violation: string | undefined

  constructor(ring: ChordRing, faults: readonly ChordFault[], random: SeededRandom, size: number) {
    this.ring = ring
    this.#faults = faults
    this.#hasNoFalseSuspicions = faults.every((fault) => churnFaults.has(fault))
    this.#random = random
    const ids = new Set<ChordId>()
    while (ids.size < Math.max(size, maxSuccessors + 2)) ids.add(random.integer(0, chordIdEnd - 1))
    ring.startAll([...ids], maxSuccessors)
  }

  judge(churnMs: number): string | undefined {
    const { network } = this.ring
    let events = 0
    this.#churn(churnMs)
    network.runUntil(churnMs, () => {
      events += 1
      if (this.#hasNoFalseSuspicions && events % checkEvery === 0)
        this.#violation ??= ringViolation(this.ring)
      return this.#violation !== undefined
    })
    network.heal(calm)
    if (this.#violation !== undefined) return `${this.#violation}, ${network.nowMs} ms`
    const healMs = 30_000 + 2_000 * this.ring.members.length
    network.runUntil(churnMs + healMs)
    if (!isIdeal(this.ring, maxSuccessors))
      return `the ring has not stabilized ${healMs} ms after the end of the churn`
    return this.#missingKey()
  }

  #churn(untilMs: number): void {
    const { network } = this.ring
    const actions: Readonly<Record<ChordFault, () => void>> = {
      join: () => this.#join(),
      leave: () => {
        if (this.#end((id) => this.ring.leave(id))) this.leaves += 1
      },
      crash: () => {
        if (this.#end((id) => this.ring.crash(id))) this.crashes += 1
      },
      loss: () => network.change({ lossShare: this.#random.pick([0, 0.05, 0.3]) }),
      delay: () => network.change({ delayMsMax: calm.delayMsMax * this.#random.pick([1, 3, 10]) }),
      partition: () => this.#partition(),
    }
    const meanMs = this.#random.pick([1_000, 3_000, 8_000])
    for (const fault of this.#faults) network.repeat(this.#random, untilMs, meanMs, actions[fault])
    network.repeat(this.#random, untilMs, 500, () => this.#put())
  }

  #join(): void {
    if (this.ring.running.length >= maxMembers) return
    this.joins += 1
    this.ring.join(this.#random.integer(0, chordIdEnd - 1), this.#random.pick(this.ring.members))
  }

  /** Makes a random member go, if that is safe. Returns whether it did. */
  #end(end: (id: ChordId) => void): boolean {
    const id = this.#random.pick(this.ring.members)
    const { nowMs } = this.ring.network
    if (nowMs - this.#lastCrashMs <= repairMs || !mayCrash(this.ring, id, maxSuccessors)) return false
    this.#lastCrashMs = nowMs
    end(id)
    return true
  }

  /** Splits the nodes in two, or joins them again. */
  #partition(): void {
    const last = this.#random.integer(0, 1)
    const { network, running } = this.ring
    network.part(new Map(running.map((id) => [id, this.#random.integer(0, last)])))
  }

  /** Puts a random key. A put without a clear answer may still take effect, so its value stays possible. */
  #put(): void {
    const key = `key-${this.#random.integer(1, maxKeys)}`
    if (this.#keysInFlight.has(key)) return
    this.#keysInFlight.add(key)
    this.#value += 1
    const value = String(this.#value)
    const { ring } = this
    const from = this.#random.pick(ring.members)
    const request = ring.ask(from, { type: 'put', key, value: bytesFromText(value) })
    const poll = (): void => {
      const answer = ring.answer(request)
      if (answer === undefined && ring.node(from)?.isIn === true) {
        ring.network.after(100, poll)
        return
      }
      this.#keysInFlight.delete(key)
      const isDone = answer?.type === 'putDone' && answer.isDone
      if (isDone) {
        const former = this.#hasNoFalseSuspicions ? [] : (this.stored.get(key) ?? [])
        this.stored.set(key, new Set([...former, ...(this.#uncertainValues.get(key) ?? []), value]))
      } else {
        this.#uncertainValues.set(key, new Set([...(this.#uncertainValues.get(key) ?? []), value]))
        this.stored.get(key)?.add(value)
      }
    }
    ring.network.after(100, poll)
  }

  #missingKey(): string | undefined {
    const { ring } = this
    const requests = [...this.stored.keys()].flatMap((key) =>
      ring.members.map((id) => ({ key, id, request: ring.ask(id, { type: 'get', key }) })),
    )
    ring.network.runUntil(ring.network.nowMs + 10_000)
    for (const { key, id, request } of requests) {
      const answer = ring.answer(request)
      const found = answer?.type === 'getDone' ? answer.value : undefined
      const value = found === undefined ? undefined : textFromBytes(found)
      const allowed = this.stored.get(key)
      if (value === undefined || allowed?.has(value) !== true)
        return `${key} is not found at ${id}: ${value}, not one of ${[...(allowed ?? [])].join()}`
    }
    return undefined
  }
}
