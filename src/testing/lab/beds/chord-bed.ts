import { bytesFromText, textFromBytes } from '../../../core/base/bytes.ts'
import type { ChordId, ChordMessage, ChordPeer } from '../../../protocols/chord/types.ts'
import { ChordRing, ringViolation } from '../../machines/chord-ring.ts'
import type { VirtualTime } from '../../world/virtual-time.ts'
import { type Bed, type Bench, type Call, noQuorum, notConverged } from '../bed.ts'
import type { Description } from '../lab-network.ts'
import type { NodeView, Stall } from '../lab-run.ts'

const key = 'x'
const maxSuccessors = 3
const options = {
  successorsMax: maxSuccessors,
  stabiliseMs: 400,
  fixFingersMs: 1_000,
  timeoutMs: 150,
  tries: 2,
}
const rejoinMs = 500
const upkeepMessages = new Set(['getNeighbours', 'neighbours', 'notify', 'ping', 'pong'])

/** Chord in the lab. The nodes have no disks, and are on the ring in order. The one key is just before node 1. */
export class ChordBed implements Bed {
  readonly time: VirtualTime
  readonly #bench: Bench
  readonly #ring: ChordRing
  /** The distance between two nodes on the ring. The lab's node `id` has the Chord id `id * gap`, its "place". */
  readonly #gap: number
  readonly #calls = new Map<number, Call>()

  constructor(bench: Bench) {
    this.#bench = bench
    this.#gap = Math.floor(2 ** 52 / (bench.ids.length + 1))
    this.#ring = new ChordRing(bench.random, () => 0, options)
    this.time = this.#ring.network
    this.#ring.network.carrier = ({ from, to, message }, _, deliver) =>
      bench.network.send(from / this.#gap, to / this.#gap, this.#describe(message), deliver)
  }

  begin(): void {
    this.#ring.startAll(
      this.#bench.ids.map((id) => this.#placeOf(id)),
      maxSuccessors,
    )
    const repeat = (): void => {
      for (const id of this.#bench.network.running) if (this.#isLost(id)) this.revive(id)
      this.time.after(rejoinMs, repeat)
    }
    repeat()
  }

  kill(id: number): void {
    this.#ring.crash(this.#placeOf(id))
  }

  /** The node joins through a member that it can reach. If no other node is in a ring, it starts one. */
  revive(id: number): void {
    const ring = this.#ring
    const place = this.#placeOf(id)
    const contact = this.#contactOf(id) ?? ring.members.find((member) => member !== place)
    for (const call of this.#calls.values()) if (call.node === id) call.end('unknown')
    ring.crash(place)
    if (contact === undefined) ring.startAll([place], maxSuccessors)
    else ring.join(place, contact)
  }

  call(call: Call): void {
    const { node, value } = call
    const place = this.#placeOf(node)
    if (this.#ring.node(place)?.isIn !== true) return call.end('failed')
    const request =
      value === undefined
        ? this.#ring.ask(place, { type: 'get', key })
        : this.#ring.ask(place, { type: 'put', key, value: bytesFromText(String(value)) })
    this.#calls.set(request, call)
  }

  view(id: number): NodeView {
    const node = this.#ring.node(this.#placeOf(id))
    const { predecessor, successors = [] } = node?.place ?? {}
    const fields = {
      predecessor: this.#listOf([predecessor]),
      successors: this.#listOf(successors),
      items: node?.itemCount ?? 0,
    }
    if (node?.isIn !== true) return { role: 'joining', rank: 'unsettled', fields, log: [] }
    const isOwner = predecessor === undefined ? successors.length === 0 : predecessor.id > this.#placeOf(id)
    return { role: isOwner ? 'owner' : 'member', rank: isOwner ? 'leads' : 'follows', fields, log: [] }
  }

  settle(): Iterable<number> {
    for (const [request, call] of this.#calls) {
      const answer = this.#ring.answer(request)
      if (answer === undefined) continue
      this.#calls.delete(request)
      if (answer.type === 'putDone') call.end(answer.isDone ? 'ok' : 'unknown')
      else if (answer.type !== 'getDone' || !answer.isDone) call.end('failed')
      else call.end('ok', answer.value === undefined ? null : Number(textFromBytes(answer.value)))
    }
    const name = ringViolation(this.#ring)?.split(':')[0]
    // A node that has lost all its successors joins again.
    if (name !== undefined && name !== 'OneLiveSuccessor')
      this.#bench.violated({ kind: 'violation', code: 'invariant', parameters: { name } })
    return this.#bench.ids
  }

  stall(): Stall | undefined {
    const { network } = this.#bench
    const { running } = network
    const isWrong = (id: number, i: number): boolean => {
      const node = this.#ring.node(this.#placeOf(id))
      const next = running[(i + 1) % running.length] ?? id
      const successor = node?.place.successors[0]?.id ?? this.#placeOf(id)
      return node?.isIn !== true || successor !== this.#placeOf(next)
    }
    return noQuorum(network, 1) ?? notConverged(running.filter(isWrong))
  }

  /** Whether its join has failed, or it is alone although it could join others. */
  #isLost(id: number): boolean {
    const node = this.#ring.node(this.#placeOf(id))
    if (node === undefined) return true
    return node.isIn && node.place.successors.length === 0 && this.#contactOf(id) !== undefined
  }

  #contactOf(id: number): ChordId | undefined {
    const others = this.#bench.network.reachableFrom(id).filter((other) => other !== id)
    return others.map((other) => this.#placeOf(other)).find((place) => this.#ring.node(place)?.isIn)
  }

  #placeOf(id: number): ChordId {
    return id * this.#gap
  }

  #listOf(peers: readonly (ChordPeer | undefined)[]): string {
    return peers.flatMap((peer) => (peer === undefined ? [] : peer.id / this.#gap)).join(', ')
  }

  #describe(message: ChordMessage): Description {
    const value = 'item' in message ? message.item.value : 'value' in message ? message.value : undefined
    const details = {
      request: message.request,
      ...(value && { x: Number(textFromBytes(value)) }),
      ...('successors' in message && { successors: this.#listOf(message.successors) }),
      ...('owners' in message && { owners: this.#listOf(message.owners) }),
      ...('isStored' in message && { isStored: message.isStored }),
    }
    return { kind: message.type, details, isHeartbeat: upkeepMessages.has(message.type) }
  }
}
