import { assert } from '../../../core/base/assert.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { CopyReport, ShardSettings } from '../../../core/contracts/shards.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { rangeEnd } from '../../../core/model/key-space.ts'
import { validateMutation } from '../../../core/model/validate.ts'
import * as wire from '../../../core/model/wire.ts'
import { ConvergentMachine } from '../../../protocols/convergent/convergent-machine.ts'
import { CopyState } from '../../../protocols/convergent/copy-state.ts'
import { newest } from '../../../protocols/convergent/entry.ts'
import type { Answer, Outcome, Request } from '../../../protocols/convergent/requests.ts'
import { latest } from '../../../protocols/convergent/stamps.ts'
import type { MakeStyle } from '../../../protocols/convergent/style.ts'
import { MultiPrimaryStyle } from '../../../protocols/multi-primary/multi-primary-style.ts'
import { QuorumStyle } from '../../../protocols/quorum/quorum-style.ts'
import type { CopyStart, ReplicatedGroup } from '../../../cluster/replication/replicated-group.ts'
import type { Callback } from '../../../cluster/store/group-copy.ts'
import { txnOf } from '../model/shard-requests.ts'
import { CallMeter } from './call-meter.ts'
import {
  type ConvergentAnswer,
  type ConvergentCall,
  decodeCall,
  encodeAnswer,
  quorumOf,
} from './convergent-calls.ts'
import type { FrozenKeys, ShardCaller, ShardCopy, ShardCopyOptions } from './shard-copy.ts'
import { ShardQuota } from './shard-quota.ts'

const noBytes = new Uint8Array(0)
const servedInPartition = { refuse: 'nothing', 'read-only': 'reads', continue: 'everything' } as const

/** A replica of a quorum or multi-primary shard. It validates calls and translates them for the protocol's machine. */
export class ConvergentHost implements ShardCopy {
  readonly group: ReplicatedGroup
  readonly #options: ShardCopyOptions
  readonly #state: CopyState
  readonly #machine: ConvergentMachine
  readonly #meter: CallMeter
  readonly #quota = new ShardQuota({
    defaultStore: () => this.#options.defaultStore(),
    size: () => this.#state,
    // A call has one operation, so it cannot both put and delete.
    get: () => undefined,
  })

  static async open(start: CopyStart, options: ShardCopyOptions): Promise<ConvergentHost> {
    const state = new CopyState()
    for await (const chunk of start.snapshot ?? []) state.restore(chunk)
    return new ConvergentHost(start, options, state)
  }

  private constructor(start: CopyStart, options: ShardCopyOptions, state: CopyState) {
    const style: MakeStyle = (parts) =>
      start.protocol === 'quorum' ? new QuorumStyle(parts) : new MultiPrimaryStyle(parts)
    let machine: ConvergentMachine | undefined
    this.#options = options
    this.#state = state
    this.#meter = new CallMeter(options.world.clock)
    this.group = start.replicate(
      {
        // The machine changes the state before it writes the entry.
        apply: () => undefined,
        snapshot: () => state.snapshot(),
        restore: () => assert(false, 'a convergent copy is sent no snapshot'),
      },
      {},
      (...rest) => (machine = new ConvergentMachine({ state, style }, ...rest)),
    )
    assert(machine !== undefined, 'a group makes its machine at once')
    this.#machine = machine
  }

  ask(request: unknown, caller: ShardCaller, done: Callback<unknown>): void {
    const call = decodeCall(wire.bytes(request, 'a call'))
    const txn = txnOf(call.operation)
    validateMutation(txn)
    caller.authorize(txn)
    const settings = this.#options.settings()
    if (settings === undefined) throw refusal('unavailable', 'the shard is still starting; try again')
    const machineRequest = requestOf(call, settings, this.#options.world.clock.wallMs())
    const reservedBytes = this.#quota.admit(txn)
    this.#meter.count()
    this.group.ask(machineRequest, (error, given) => {
      this.#quota.release(reservedBytes)
      const answer = given as Answer
      if (error !== undefined) done(error, undefined)
      else if ('error' in answer) done(answer.error, undefined)
      else done(undefined, encodeAnswer(answerOf(call, answer)))
    })
  }

  report(): CopyReport {
    const { role, hasQuorum } = this.group.standing()
    const { keys, bytes, conflicts, tombstones } = this.#state
    const { staleness, hints, isServing } = this.#machine
    const { perSecond: callsPerSecond, total: calls } = this.#meter
    const onPartition = this.#options.settings()?.onPartition ?? 'refuse'
    const allowed = hasQuorum ? 'everything' : servedInPartition[onPartition]
    const serves = isServing ? allowed : 'nothing'
    const counts = { keys, bytes, callsPerSecond, calls, staleness, conflicts, tombstones, hints }
    return { role, serves, hasQuorum, ...counts }
  }

  /** Returns the current keys. A key with siblings appears once for each, newest first. */
  freeze(): FrozenKeys {
    const kvs: KeyValue[] = []
    this.#state.slots.scan('', null, ({ entry }, key) => {
      const isDeleted = newest(entry).value === undefined
      for (const { value, stamp } of isDeleted ? [] : entry.versions)
        if (value !== undefined)
          kvs.push({ key, value, createRevision: stamp, modRevision: stamp, version: 1, lease: 0 })
      return true
    })
    return { revision: latest(this.#state.top), kvs }
  }

  refuseGrowth(reason: string | undefined): void {
    this.#quota.refuseGrowth(reason)
  }

  close(): void {
    this.group.close()
  }
}

/** Translates a call for the protocol's machine. A delete is a write without a value, and a range delete a `clear`. */
function requestOf(call: ConvergentCall, settings: ShardSettings, wallMs: number): Request {
  const { operation, floor, after, replaces, maxStalenessMs } = call
  const { key } = operation
  const end = rangeEnd(operation.op === 'put' ? { key } : operation)
  const common = {
    key,
    end,
    floor,
    wallMs,
    onPartition: settings.onPartition,
    ...quorumOf(settings, call.quorum),
  }
  const write = { ...common, after, keepsSiblings: settings.conflicts === 'keep-siblings' }
  if (operation.op === 'put') {
    if ((operation.lease ?? 0) !== 0) throw invalidArgument('lease', operation.lease, '0')
    return { ...write, op: 'write', value: operation.value, replaces }
  }
  if (operation.op === 'delete')
    return operation.end === undefined
      ? { ...write, op: 'write', value: undefined, replaces }
      : { ...write, op: 'clear' }
  if (operation.revision !== undefined)
    throw invalidArgument(
      'revision',
      operation.revision,
      'omitted for a store with quorum or multi-primary replication',
    )
  if (call.wantsSiblings && operation.end !== undefined)
    throw invalidArgument('end', end, 'omitted when reading siblings, which works on one key')
  const limit = operation.countOnly === true ? 0 : operation.limit || Number.POSITIVE_INFINITY
  const keysOnly = operation.keysOnly === true
  const isDescending = operation.order === 'descending'
  return { ...common, op: 'read', limit, isDescending, keysOnly, maxStalenessMs }
}

/** Builds a call's answer. A write returns old values only on request, since only then is read access checked. */
function answerOf({ operation, wantsSiblings }: ConvergentCall, outcome: Outcome): ConvergentAnswer {
  const live = outcome.items.filter(([, entry]) => newest(entry).value !== undefined)
  const shown = live.map(([key, entry]) => ({ ...newest(entry), key }))
  if (operation.op !== 'range')
    return {
      ...outcome,
      count: live.length,
      next: outcome.more ? live.at(-1)?.[0] : undefined,
      found: operation.previous === true ? shown : [],
    }
  const found = wantsSiblings
    ? outcome.items.flatMap(([key, { versions }]) => versions.map((version) => ({ ...version, key })))
    : shown
  return {
    ...outcome,
    found: operation.keysOnly === true ? found.map((version) => ({ ...version, value: noBytes })) : found,
    next: undefined,
    more: outcome.more && operation.countOnly !== true,
  }
}
