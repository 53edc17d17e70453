import type { Entry, Version } from '../replicated/entry.ts'
import { hasSeen } from '../../../protocols/clocks/dotted-versions.ts'
import { GroupClock } from '../replicated/group-clock.ts'
import { Replica } from '../replicated/replica.ts'
import { decodeReplicaFrame, encodeReplicaFrame, type ReplicaMessage } from '../replicated/replica-message.ts'
import type { HybridTimestamp } from '../../../protocols/clocks/hybrid-clock.ts'
import { SeededRandom } from '../../../testing/world/seeded-random.ts'
import type { MachineReport, MachineRun, MachineSim } from '../../../testing/machines/machine-run.ts'
import { MessageNetwork, type Packet } from '../../../testing/machines/message-network.ts'

export const cacheFaults = ['crash', 'loss', 'delay', 'double', 'partition', 'clock'] as const
export type CacheFault = (typeof cacheFaults)[number]

export interface CacheRunReport extends MachineReport {
  readonly writes: number
  /** Those that the cache still reached back to in the end. */
  readonly judged: number
  readonly conflicts: number
  readonly crashes: number
}

interface Write extends Pick<Version, 'writer' | 'stamp'> {
  readonly key: string
}

/** One life of a member. */
interface Life {
  readonly id: number
  readonly writer: string
  readonly replica: Replica
  /** What its last read of each key gave. */
  readonly read: Map<string, HybridTimestamp>
}

const calm = { delayMsMin: 0.2, delayMsMax: 3, lossShare: 0, doubleShare: 0 }
const compareMs = 1_000
const healMs = 60_000

/**
 * Members that write the same few keys under faults from one seed; then all is well again. Judged: no read goes back in time at a member; in the end all members agree; and each write that is not there any more was
 * overwritten by one that knew it, lost a conflict that was reported, is older than the cache reaches, or died with its member before anybody heard of it.
 */
export function simulateReplicatedCache(options: MachineRun<CacheFault>): CacheRunReport {
  const { seed, seconds = 60 } = options
  const random = new SeededRandom(seed)
  const nodes = options.nodes ?? random.integer(2, 7)
  const run = new CacheRun(random, options.faults, nodes)
  const violation = run.judge(seconds * 1_000)
  const { network, conflicts, crashes, writes, judged } = run
  return {
    seed,
    nodes,
    violation,
    writes: writes.length,
    judged,
    conflicts,
    crashes,
    virtualMs: network.nowMs,
    messages: network.sentCount,
  }
}

class CacheRun {
  readonly network: MessageNetwork<Packet<Uint8Array>>
  readonly writes: Write[] = []
  conflicts = 0
  crashes = 0
  judged = 0
  readonly #random: SeededRandom
  readonly #faults: readonly CacheFault[]
  readonly #lives: Life[] = []
  /** The write that took the place of another, by the name of the latter: one that knew it, or that won a conflict. */
  readonly #settled = new Map<string, Write>()
  readonly #keys: readonly string[]
  readonly #shared: {
    readonly keepsNewestOnly: boolean
    readonly ttlMs: number
    readonly maxBytes: number
  }
  #violation: string | undefined

  constructor(random: SeededRandom, faults: readonly CacheFault[], nodes: number) {
    this.#random = random
    this.#faults = faults
    this.network = new MessageNetwork(random.fork('network'), calm, (message) => this.#deliver(message))
    this.#keys = Array.from({ length: random.integer(1, 12) }, (_, i) => `key-${i}`)
    this.#shared = {
      keepsNewestOnly: random.chance(0.5),
      ttlMs: random.pick([5_000, 20_000, 3_600_000, 3_600_000]),
      maxBytes: 1e6,
    }
    for (let id = 0; id < nodes; id++) this.#lives.push(this.#born(id))
  }

  judge(faultsMs: number): string | undefined {
    const { network } = this
    this.#plan(faultsMs)
    network.runUntil(faultsMs, () => this.#violation !== undefined)
    network.heal(calm)
    network.runUntil(faultsMs + healMs, () => this.#violation !== undefined)
    return this.#violation ?? this.#disagreement() ?? this.#vanished()
  }

  #born(id: number): Life {
    const random = this.#random
    const { network } = this
    const hasWrongClock = this.#faults.includes('clock')
    const offsetMs = 1e12 + (hasWrongClock ? random.pick([0, 0, -700, 2_000, -9e6, 9e6]) : 0)
    const rate = hasWrongClock ? random.between(0.999, 1.001) : 1
    const writer = `${id}.${random.integer(0, 2 ** 40)}`
    const clock = new GroupClock({
      monotonicMs: () => network.nowMs * rate,
      wallMs: () => offsetMs + network.nowMs * rate,
    })
    const replica = new Replica({
      ...this.#shared,
      maxEntries: random.pick([4, 1_000, 1_000, 1_000]),
      clock,
      writer,
      decided: ({ key, kept: [winner], lost }) => {
        this.conflicts += 1
        for (const version of lost)
          this.#settled.set(nameOf({ ...version, key }), { ...(winner as Version), key })
      },
    })
    return { id, writer, replica, read: new Map() }
  }

  #plan(untilMs: number): void {
    const random = this.#random
    const { network } = this
    const actions: Readonly<Record<CacheFault, () => void>> = {
      crash: () => this.#crash(),
      loss: () => network.change({ lossShare: random.pick([0, 0.1, 0.5]) }),
      delay: () => network.change({ delayMsMax: random.pick([3, 100, 4_000]) }),
      double: () => network.change({ doubleShare: random.pick([0, 0.3]) }),
      partition: () => {
        const last = random.integer(0, 2)
        network.part(new Map(this.#lives.map(({ id }) => [id, random.integer(0, last)])))
      },
      clock: () => {},
    }
    for (const fault of this.#faults) network.repeat(random, untilMs, 4_000, actions[fault])
    network.repeat(random, untilMs, random.pick([5, 50, 400]), () => this.#use())
    for (const { id } of this.#lives)
      for (let atMs = random.between(0, compareMs); atMs < untilMs + healMs; atMs += compareMs)
        network.after(atMs, () => this.#compare(id))
  }

  #crash(): void {
    const id = this.#random.integer(0, this.#lives.length - 1)
    this.crashes += 1
    this.#lives[id] = this.#born(id)
  }

  #use(): void {
    const life = this.#random.pick(this.#lives)
    const key = this.#random.pick(this.#keys)
    this.#look(life, key)
    if (this.#random.chance(0.4)) return
    const before = life.replica.get(key)?.entry.versions ?? []
    life.replica.write(key, this.#random.chance(0.15) ? undefined : `${this.writes.length}`)
    const written = life.replica.get(key)?.entry.versions[0]
    if (written === undefined) {
      this.#violation ??= `${key} is not there after a write at ${life.id}`
      return
    }
    const write = { key, writer: written.writer, stamp: written.stamp }
    this.writes.push(write)
    for (const version of before) this.#settled.set(nameOf({ ...version, key }), write)
    for (const { id } of this.#lives) if (id !== life.id) this.#send(life, id, life.replica.entriesOf([key]))
    this.#look(life, key)
  }

  #look({ id, replica, read }: Life, key: string): void {
    const before = read.get(key) ?? 0n
    const now = replica.get(key)?.entry.versions[0].stamp ?? 0n
    read.set(key, now)
    // It may be gone, as all that is older than the cache reaches.
    if (now < before && !(now === 0n && this.#isPast(replica, before)))
      this.#violation ??= `${key} went back from ${before} to ${now} at ${id}, ${this.network.nowMs} ms`
  }

  #isPast(replica: Replica, stamp: HybridTimestamp): boolean {
    // Writes nothing and hears nothing, but raises the floor to the present time.
    replica.receive({ now: 0n, floor: 0n, message: { kind: 'keys', leaf: 0, keys: new Map() } })
    return stamp <= replica.floor
  }

  #compare(id: number): void {
    const life = this.#lives[id] as Life
    const to = this.#random.integer(0, this.#lives.length - 1)
    if (to !== id) this.#send(life, to, [life.replica.compare()])
  }

  #send({ id, replica }: Life, to: number, messages: readonly ReplicaMessage[]): void {
    for (const message of messages)
      this.network.send({ from: id, to, message: encodeReplicaFrame(replica.frame(message)) }, message.kind)
  }

  #deliver({ from, to, message }: Packet<Uint8Array>): void {
    const life = this.#lives[to] as Life
    this.#send(life, from, life.replica.receive(decodeReplicaFrame(message)))
  }

  #disagreement(): string | undefined {
    for (const key of this.#keys) {
      const states = this.#lives.map(({ replica }) =>
        (replica.get(key)?.entry.versions ?? []).map((version) => nameOf({ ...version, key })).join(),
      )
      if (new Set(states).size > 1) return `the members do not agree on ${key}: ${states.join(' | ')}`
    }
    return undefined
  }

  /** Each write is there or settled, and not both. */
  #vanished(): string | undefined {
    const floor = this.#floor()
    const isRunning = new Set(this.#lives.map(({ writer }) => writer))
    const isKnown = (write: Write): boolean =>
      isRunning.has(write.writer) || this.#entriesOf(write.key).some((entry) => hasSeen(entry, write))
    for (const write of this.writes) {
      if (write.stamp <= floor) continue
      this.judged += 1
      const name = nameOf(write)
      const isThere = this.#entriesOf(write.key).some((entry) =>
        entry.versions.some((version) => nameOf({ ...version, key: write.key }) === name),
      )
      const successor = this.#settled.get(name)
      if (isThere && successor !== undefined && isKnown(successor))
        return `the write ${name} reappeared, after ${nameOf(successor)} had replaced it`
      if (!isThere && successor === undefined && isKnown(write))
        return `the write ${name} was lost without being overwritten or losing a conflict`
    }
    return undefined
  }

  #entriesOf(key: string): Entry[] {
    return this.#lives.flatMap(({ replica }) => replica.get(key)?.entry ?? [])
  }

  /** After which each member has everything. */
  #floor(): HybridTimestamp {
    const floors = this.#lives.map(({ replica }) => {
      this.#isPast(replica, 0n)
      return replica.floor
    })
    return floors.reduce((a, b) => (a > b ? a : b))
  }
}

function nameOf({ key, writer, stamp }: Write): string {
  return `${key}@${stamp}/${writer}`
}

export const machine: MachineSim = { faults: cacheFaults, nodes: [2, 16], run: simulateReplicatedCache }
