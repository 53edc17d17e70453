import type { Core, Peer } from '../convergent/core.ts'
import { isAmong, type Item, newest } from '../convergent/entry.ts'
import { isOneKey } from '../convergent/local-calls.ts'
import type { Body } from '../convergent/messages.ts'
import type { Outcome } from '../convergent/requests.ts'
import type { Probe } from '../convergent/staleness.ts'
import { common, covers, merged, noStamps, raised, type Stamps, stampOf } from '../convergent/stamps.ts'
import type { Call, Style, StyleParts } from '../convergent/style.ts'
import type { NodeId } from '../raft/types.ts'
import { WriteLog } from './write-log.ts'

/** What has been sent to a peer, and is assumed to arrive. */
interface Stream {
  readonly sent: Stamps
  readonly position: number
  /** True if more writes remain, which the peer will ask for. */
  readonly isWaiting: boolean
}

const unsent: Stream = { sent: noStamps, position: 0, isWaiting: false }

/** How many staleness probes are remembered, to match late answers. */
const probesKept = 32

/**
 * Multi-primary replication as in Bayou (Petersen et al., *Flexible Update Propagation for Weakly Consistent
 * Replication*, 1997). A call needs only the local replica. Each replica streams its log to each peer, which accepts
 * writes only without a gap, so no write arrives before its causes. A peer that is behind the log's start is repaired
 * by hash trees (section 3.3), in no order. Until that ends, only the sessions' floors preserve causality.
 */
export class MultiPrimaryStyle implements Style {
  readonly role = 'primary'
  readonly hints = 0
  readonly #parts: StyleParts
  readonly #core: Core
  readonly #log: WriteLog
  readonly #streams = new Map<NodeId, Stream>()
  readonly #askedMs = new Map<NodeId, number>()
  readonly #probes = new Map<number, Probe>()
  #mayProbe = true

  constructor(parts: StyleParts) {
    this.#parts = parts
    this.#core = parts.core
    this.#log = new WriteLog(parts.core.state.known)
  }

  refusal(): undefined {
    return undefined
  }

  gather(): void {}

  hasGathered(): boolean {
    return true
  }

  spread(_call: Call, written: readonly Item[]): void {
    for (const item of written) this.#log.add(item)
    for (const peer of this.#core.peers.values()) this.#push(peer, false)
  }

  hasSpread(): boolean {
    return true
  }

  /** Once per heartbeat, compares a read of one key with the other replicas, to measure staleness. */
  ended({ request }: Call, outcome: Outcome | undefined): void {
    if (!this.#mayProbe || outcome === undefined || request.op !== 'read' || !isOneKey(request)) return
    const core = this.#core
    const id = core.nextId()
    this.#mayProbe = false
    this.#probes.set(id, this.#parts.meter.probe(core, request))
    if (this.#probes.size > probesKept) this.#probes.delete(this.#probes.keys().next().value as number)
    core.send([...core.peers.keys()], { type: 'fetch', id, key: request.key, end: request.end })
  }

  receive(peer: Peer, body: Body): void {
    if (body.type === 'writes') this.#receiveWrites(peer.id, body)
    else if (body.type === 'truncated') this.#parts.antiEntropy.pull(peer.id)
    else if (body.type === 'askWrites') {
      this.#streams.delete(peer.id)
      this.#push(peer, true)
    } else if (body.type === 'fetched') {
      const probe = this.#probes.get(body.id)
      if (probe !== undefined) this.#parts.meter.check(probe, body.items)
    }
  }

  beat(peer: Peer): void {
    if (peer.known !== undefined && !covers(peer.known, this.#core.state.known)) this.#push(peer, true)
  }

  tick(): void {
    const { state, peers } = this.#core
    this.#mayProbe = true
    let everywhere = state.known
    for (const { known } of peers.values()) everywhere = common(everywhere, known ?? noStamps)
    this.#log.truncate(everywhere)
  }

  viewChanged(): void {
    this.#streams.clear()
    this.#askedMs.clear()
  }

  learned(stamps: Stamps): void {
    const { known } = this.#core.state
    this.#log.omit(new Map([...stamps].filter(([writer, stamp]) => stamp > stampOf(known, writer))))
  }

  /** Sends a peer the writes that it lacks. With `isDue`, sends even an empty batch, which reveals a lost message. */
  #push({ id, known }: Peer, isDue: boolean): void {
    const core = this.#core
    if (known === undefined || !core.isHeard(id)) return
    const { sent, position, isWaiting } = this.#streams.get(id) ?? unsent
    const from = merged(known, sent)
    if (isWaiting && !covers(known, sent)) {
      if (isDue) core.send(id, { type: 'writes', items: [], from, to: from, hasMore: false })
      return
    }
    if (!this.#log.reaches(from)) return isDue ? core.send(id, { type: 'truncated' }) : undefined
    const { items, hasMore, position: next } = this.#log.after(from, position)
    let to = hasMore ? from : merged(from, core.state.known)
    for (const [, entry] of items) to = raised(to, newest(entry).writer, newest(entry).stamp)
    this.#streams.set(id, { sent: to, position: next, isWaiting: hasMore })
    core.send(id, { type: 'writes', items, from, to, hasMore })
  }

  #receiveWrites(peer: NodeId, { items, from, to, hasMore }: Body<'writes'>): void {
    const core = this.#core
    const { state, nowMs, silenceMs } = core
    if (!covers(state.known, from)) {
      // Ask only once in a while, since every message in flight shows the same gap.
      const askedMs = this.#askedMs.get(peer)
      if (askedMs !== undefined && nowMs - askedMs < silenceMs / 2) return
      this.#askedMs.set(peer, nowMs)
      return core.send(peer, { type: 'askWrites' })
    }
    for (const item of items) {
      if (isAmong(newest(item[1]), state.known)) continue
      state.merge(item)
      this.#log.add(item)
    }
    state.know(to)
    if (hasMore) core.send(peer, { type: 'askWrites' })
  }
}
