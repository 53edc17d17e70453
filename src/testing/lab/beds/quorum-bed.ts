import { bytesFromText, textFromBytes } from '../../../core/base/bytes.ts'
import { ConvergentMachine } from '../../../protocols/convergent/convergent-machine.ts'
import { CopyState } from '../../../protocols/convergent/copy-state.ts'
import { type Entry, newest } from '../../../protocols/convergent/entry.ts'
import { decodeEnvelope } from '../../../protocols/convergent/messages.ts'
import type { Answer, Request } from '../../../protocols/convergent/requests.ts'
import { noStamps } from '../../../protocols/convergent/stamps.ts'
import type { MakeStyle } from '../../../protocols/convergent/style.ts'
import { QuorumStyle } from '../../../protocols/quorum/quorum-style.ts'
import type { Message } from '../../../protocols/raft/types.ts'
import { type Bed, type Bench, type Call, majorityOf, noQuorum, notConverged } from '../bed.ts'
import { type Description, detailsOf } from '../lab-network.ts'
import type { NodeView, Stall } from '../lab-run.ts'
import { GroupBed } from './group-bed.ts'

const key = 'x'
const wallMsAtStart = 1_800_000_000_000
const style: MakeStyle = (...parts) => new QuorumStyle(...parts)

/** Dynamo's strict quorums in the lab. Every node replicates the one key, and each call has a new session. */
export class QuorumBed extends GroupBed implements Bed {
  readonly #states: Map<number, CopyState>
  readonly #calls = new Map<number, Call>()

  constructor(bench: Bench) {
    const states = new Map<number, CopyState>()
    super(bench, {
      disk: 'raft',
      describe,
      setUp: () => ({
        isUnordered: true,
        make(options, ...start) {
          const state = new CopyState()
          states.set(options.id, state)
          return new ConvergentMachine({ state, style }, options, ...start)
        },
      }),
    })
    this.#states = states
    this.group.watchers.push(({ effects }) => {
      for (const effect of effects)
        if (effect.type === 'answer') this.#answer(effect.id, effect.answer as Answer)
    })
  }

  /** Restarts a node, and tells it that all nodes are members and hold a replica, which never changes here. */
  override revive(id: number): void {
    super.revive(id)
    const { ids } = this.bench
    const view = { revision: 1, members: ids, holders: ids, minInSync: 1, sync: { epoch: 1, inSync: ids } }
    this.life(id).step({ type: 'view', view })
  }

  call(call: Call): void {
    const id = this.group.nextId()
    this.#calls.set(id, call)
    this.life(call.node).step({ type: 'request', id, request: this.#requestOf(call) })
  }

  view(id: number): NodeView {
    const { role, hasQuorum } = this.life(id).machine.standing(this.time.nowMs)
    const entry = this.#states.get(id)?.get(key)
    const fields = { x: valueOf(entry) ?? '', writer: entry === undefined ? 0 : newest(entry).writer }
    return { role, rank: hasQuorum ? 'follows' : 'unsettled', fields, log: [] }
  }

  /** The group is stalled if it has no quorum, or if a running node lacks the latest write. */
  stall(): Stall | undefined {
    const { network, ids } = this.bench
    const { running } = network
    const stampAt = (id: number): number => this.#states.get(id)?.get(key)?.versions[0]?.stamp ?? 0
    const latest = Math.max(...running.map(stampAt))
    return (
      noQuorum(network, majorityOf(ids.length)) ?? notConverged(running.filter((id) => stampAt(id) < latest))
    )
  }

  /** Builds the call's read or write. `n` is the number of replicas, and `r` and `w` are the two quorums. */
  #requestOf({ value, copies }: Call): Request {
    const n = this.bench.ids.length
    const needed = Math.min(n, copies ?? majorityOf(n))
    const wallMs = wallMsAtStart + Math.floor(this.time.nowMs)
    const terms = { key, end: `${key}\0`, floor: noStamps, wallMs, n, r: needed, w: needed }
    const common = { ...terms, onPartition: 'read-only' } as const
    const read = { op: 'read', limit: 1, isDescending: false, keysOnly: false } as const
    if (value === undefined) return { ...common, ...read, maxStalenessMs: undefined }
    const data = bytesFromText(String(value))
    return { ...common, op: 'write', value: data, keepsSiblings: false, after: [], replaces: undefined }
  }

  #answer(id: number, answer: Answer): void {
    const call = this.#calls.get(id)
    if (!('error' in answer)) call?.end('ok', valueOf(answer.items[0]?.[1]))
    else call?.end(answer.error.outcome === 'unknown' ? 'unknown' : 'failed')
  }
}

function valueOf(entry: Entry | undefined): number | null {
  const value = entry && newest(entry).value
  return value === undefined ? null : Number(textFromBytes(value))
}

function describe(message: Message): Description {
  if (message.type !== 'protocol') return { kind: message.type, details: {}, isHeartbeat: false }
  const { body } = decodeEnvelope(message.data)
  if (body.type === 'beat') return { kind: body.type, details: {}, isHeartbeat: true }
  const { id } = detailsOf(body)
  const x = 'items' in body ? valueOf(body.items[0]?.[1]) : null
  const details = { ...(id !== undefined && { id }), ...(x !== null && { x }) }
  return { kind: body.type, details, isHeartbeat: false }
}
