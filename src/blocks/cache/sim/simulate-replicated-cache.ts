// Simulates members of a replicated cache that write the same few keys under seeded faults, which then heal. It
// checks:
// - No read at a member goes back in time.
// - In the end, all members agree.
// - Each missing write was superseded, lost a reported conflict, is below the floor (the oldest time that the cache
//   keeps), or died with its member before any other had it.
import type { Entry, Version } from '../replicated/entry.ts'
import { hasSeen } from '../../../protocols/clocks/dotted-versions.ts'
import { GroupClock } from '../replicated/group-clock.ts'
import { Replica, type ReplicaOptions } from '../replicated/replica.ts'
import { decodeReplicaFrame, encodeReplicaFrame, type ReplicaMessage } from '../replicated/replica-message.ts'
import type { HybridTimestamp } from '../../../protocols/clocks/hybrid-clock.ts'
import { SeededRandom } from '../../../testing/world/seeded-random.ts'
import type { MachineReport, MachineRun, MachineSim } from '../../../testing/machines/machine-run.ts'
import { MessageNetwork, type Packet } from '../../../testing/machines/message-network.ts'

export const cacheFaults = ['crash', 'loss', 'delay', 'double', 'partition', 'clock'] as const
export type CacheFault = (typeof cacheFaults)[number]

export interface CacheRunReport extends MachineReport {
  readonly writes: number
  /** How many writes were above the floor in the end, and so were checked. */
  readonly judged: number
  readonly conflicts: number
  readonly crashes: number
}

interface Write extends Pick<Version, 'writer' | 'stamp'> {
  readonly key: string
}

/** A member from one start to its crash. */
interface Incarnation {
  readonly id: number
  readonly writer: string
  readonly replica: Replica
  /** The timestamp of its last read of each key. */
  readonly read: Map<string, HybridTimestamp>
}

const calm = { delayMsMin: 0.2, delayMsMax: 3, lossShare: 0, doubleShare: 0 }
const compareMs = 1_000
const healMs = 60_000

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
  readonly #members: Incarnation[] = []
  /** For each replaced write, by name: the write that superseded it, or won a conflict against it. */
  readonly #successors = new Map<string, Write>()
  readonly #keys: readonly string[]
  readonly #shared: Pick<ReplicaOptions, 'keepsNewestOnly' | 'ttlMs' | 'maxBytes'>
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
    for (let id = 0; id < nodes; id++) this.#members.push(this.#startMember(id))
  }

  judge(faultsMs: number): string | undefined {
    const { network } = this
    this.#plan(faultsMs)
    network.runUntil(faultsMs, () => this.#violation !== undefined)
    network.heal(calm)
    network.runUntil(faultsMs + healMs, () => this.#violation !== undefined)
    return this.#violation ?? this.#disagreement() ?? this.#vanished()
  }

  #startMember(id: number): Incarnation {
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
          this.#successors.set(nameOf({ ...version, key }), { ...(winner as Version), key })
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
        network.part(new Map(this.#members.map(({ id }) => [id, random.integer(0, last)])))
      },
      clock: () => {},
    }
    for (const fault of this.#faults) network.repeat(random, untilMs, 4_000, actions[fault])
    network.repeat(random, untilMs, random.pick([5, 50, 400]), () => this.#use())
    for (const { id } of this.#members)
      for (let atMs = random.between(0, compareMs); atMs < untilMs + healMs; atMs += compareMs)
        network.after(atMs, () => this.#compare(id))
  }

  #crash(): void {
    const id = this.#random.integer(0, this.#members.length - 1)
    this.crashes += 1
    this.#members[id] = this.#startMember(id)
  }

  #use(): void {
    const member = this.#random.pick(this.#members)
    const key = this.#random.pick(this.#keys)
    this.#checkRead(member, key)
    if (this.#random.chance(0.4)) return
    const before = member.replica.get(key)?.entry.versions ?? []
    member.replica.write(key, this.#random.chance(0.15) ? undefined : `${this.writes.length}`)
    const written = member.replica.get(key)?.entry.versions[0]
    if (written === undefined) {
      this.#violation ??= `${key} is not there after a write at ${member.id}`
      return
    }
    const write = { key, writer: written.writer, stamp: written.stamp }
    this.writes.push(write)
    for (const version of before) this.#successors.set(nameOf({ ...version, key }), write)
    for (const { id } of this.#members)
      if (id !== member.id) this.#send(member, id, member.replica.entriesOf([key]))
    this.#checkRead(member, key)
  }

  #checkRead({ id, replica, read }: Incarnation, key: string): void {
    const before = read.get(key) ?? 0n
    const now = replica.get(key)?.entry.versions[0].stamp ?? 0n
    read.set(key, now)
    // A version may vanish once it is below the floor.
    if (now < before && !(now === 0n && before <= currentFloor(replica)))
      this.#violation ??= `${key} went back from ${before} to ${now} at ${id}, ${this.network.nowMs} ms`
  }

  #compare(id: number): void {
    const member = this.#members[id] as Incarnation
    const to = this.#random.integer(0, this.#members.length - 1)
    if (to !== id) this.#send(member, to, [member.replica.compare()])
  }

  #send({ id, replica }: Incarnation, to: number, messages: readonly ReplicaMessage[]): void {
    for (const message of messages)
      this.network.send({ from: id, to, message: encodeReplicaFrame(replica.frame(message)) }, message.kind)
  }

  #deliver({ from, to, message }: Packet<Uint8Array>): void {
    const member = this.#members[to] as Incarnation
    this.#send(member, from, member.replica.receive(decodeReplicaFrame(message)))
  }

  #disagreement(): string | undefined {
    for (const key of this.#keys) {
      const states = this.#members.map(({ replica }) =>
        (replica.get(key)?.entry.versions ?? []).map((version) => nameOf({ ...version, key })).join(),
      )
      if (new Set(states).size > 1) return `the members do not agree on ${key}: ${states.join(' | ')}`
    }
    return undefined
  }

  /** Checks that each write is either present or replaced, but not both. */
  #vanished(): string | undefined {
    const floor = this.#floor()
    const isRunning = new Set(this.#members.map(({ writer }) => writer))
    const isKnown = (write: Write): boolean =>
      isRunning.has(write.writer) || this.#entriesOf(write.key).some((entry) => hasSeen(entry, write))
    for (const write of this.writes) {
      if (write.stamp <= floor) continue
      this.judged += 1
      const name = nameOf(write)
      const isThere = this.#entriesOf(write.key).some((entry) =>
        entry.versions.some((version) => nameOf({ ...version, key: write.key }) === name),
      )
      const successor = this.#successors.get(name)
      if (isThere && successor !== undefined && isKnown(successor))
        return `the write ${name} reappeared, after ${nameOf(successor)} had replaced it`
      if (!isThere && successor === undefined && isKnown(write))
        return `the write ${name} was lost without being overwritten or losing a conflict`
    }
    return undefined
  }

  #entriesOf(key: string): Entry[] {
    return this.#members.flatMap(({ replica }) => replica.get(key)?.entry ?? [])
  }

  /** The highest floor. Every member must have all later writes. */
  #floor(): HybridTimestamp {
    const floors = this.#members.map(({ replica }) => currentFloor(replica))
    return floors.reduce((a, b) => (a > b ? a : b))
  }
}

function currentFloor(replica: Replica): HybridTimestamp {
  // An empty message only makes the replica raise its floor to the present time.
  replica.receive({ now: 0n, floor: 0n, message: { kind: 'keys', leaf: 0, keys: new Map() } })
  return replica.floor
}

function nameOf({ key, writer, stamp }: Write): string {
  return `${key}@${stamp}/${writer}`
}

export const machine: MachineSim = { faults: cacheFaults, nodes: [2, 16], run: simulateReplicatedCache }
