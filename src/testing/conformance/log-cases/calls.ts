import { strict as check } from 'node:assert'
import type { AlthingError } from '../../../core/contracts/errors.ts'
import { type Log, logLimits, type Partition } from '../../../core/contracts/log.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { type LogCases, type LogScene, recordsOf, textOf } from '../log-scene.ts'
import { bytesOf } from '../plain.ts'
import { failureOf, invalidChange, invalidRead, refused, refusedChange } from '../refusals.ts'

type Call = [name: string, refusal: typeof refused, call: (options: CallOptions) => Promise<unknown>]

function everyCall(log: Log, at: Partition): readonly Call[] {
  return [
    ['create', refusedChange, (options) => log.create({ name: `${at.topic}2`, partitions: 1 }, options)],
    ['topics', refused, (options) => log.topics(options)],
    ['remove', refusedChange, (options) => log.remove(at.topic, options)],
    ['append', refusedChange, (options) => log.append(at, { records: recordsOf('x') }, options)],
    ['hasty append', refusedChange, (options) => log.append(at, { records: [{}], acks: 'none' }, options)],
    ['read', refused, (options) => log.read(at, { offset: 0 }, options)],
    ['state', refused, (options) => log.state(at, options)],
    ['offsetAt', refused, (options) => log.offsetAt(at, 0, options)],
    ['trim', refusedChange, (options) => log.trim(at, 1, options)],
  ]
}

/** Makes appends that may be aborted or fail, and checks that each reported outcome matches what happened. */
export class CountedAppends {
  readonly #scene: LogScene
  readonly #to: Partition
  readonly #errors: (AlthingError | undefined)[] = []

  constructor(scene: LogScene, to: Partition) {
    this.#scene = scene
    this.#to = to
  }

  async append(log: Log, options: CallOptions = {}): Promise<void> {
    const n = this.#errors.push(undefined) - 1
    const record = { value: bytesOf(String(n)) }
    this.#errors[n] = await failureOf(log.append(this.#to, { records: [record, record] }, options))
  }

  /** `allowed`: the codes with which an append may have failed. Resolves with how many did. */
  async check(allowed: readonly string[]): Promise<number> {
    await this.#scene.sleep(50)
    const values = (await this.#scene.records(this.#to)).map(({ value }) => textOf(value))
    for (const [n, error] of this.#errors.entries()) {
      const stored = values.filter((value) => value === String(n)).length / 2
      check.ok(error === undefined || allowed.includes(error.code), `an append fails with ${error}`)
      check.ok(error === undefined || error.outcome !== undefined, `an append states its outcome: ${error}`)
      const possible = { done: [1], none: [0], unknown: [0, 1] }[error?.outcome ?? 'done']
      check.ok(
        possible.includes(stored),
        `an append is stored ${stored} times, and ended with ${error?.outcome}`,
      )
    }
    return this.#errors.filter((error) => error !== undefined).length
  }
}

/** The error that ends a wait for records that never come. */
async function endOfWait(log: Log, of: Partition, options: CallOptions = {}): Promise<AlthingError> {
  for (;;) {
    const error = await failureOf(log.read(of, { offset: 0, waitMs: 600_000 }, options))
    if (error !== undefined) return error
  }
}

/** Conformance cases for aborting, timing out and closing the calls of a log engine. */
export const callCases: LogCases = {
  async 'a call whose signal has fired already is not made'(scene) {
    const at = await scene.topic()
    await scene.append(at, 'a')
    for (const [name, refusal, call] of everyCall(scene.log, at))
      await refusal(call({ signal: AbortSignal.abort() }), 'aborted', name)
    check.deepEqual([await scene.span(at), (await scene.topics()).length], [[0, 1], 1])
  },
  async 'a signal ends an append under way, whose outcome is told truly'(scene) {
    const appends = new CountedAppends(scene, await scene.topic())
    await scene.abortEach(30, (signal) => appends.append(scene.log, { signal }))
    await appends.check(['aborted'])
  },
  async 'an append ends when its time is over, and its outcome is told truly'(scene) {
    const appends = new CountedAppends(scene, await scene.topic())
    for (let n = 0; n < 30; n++) await appends.append(scene.log, { timeoutMs: 0.2 * (n % 10) })
    await appends.check(['timeout', 'unavailable'])
  },
  async 'a signal ends a read that waits, and no other'(scene) {
    const at = await scene.topic()
    const controller = new AbortController()
    const ended = endOfWait(scene.log, at, { signal: controller.signal })
    const other = scene.log.read(at, { offset: 0, waitMs: 600_000 })
    await scene.sleep(20)
    controller.abort()
    check.equal((await ended).code, 'aborted')
    await Promise.all([other, scene.append(at, 'a')])
  },
  async 'the removal of its topic ends a read that waits'(scene) {
    const at = await scene.topic()
    const ended = endOfWait(scene.log, at)
    await scene.sleep(20)
    await (await scene.open()).remove(at.topic)
    check.equal((await ended).code, 'not-found')
  },
  async 'after close every call is refused, and close may be called again'(scene) {
    const at = await scene.topic()
    await scene.append(at, 'a')
    const log = await scene.open()
    await Promise.all([log.close(), log.close()])
    await log.close()
    for (const [name, refusal, call] of everyCall(log, at)) await refusal(call({}), 'closed', name)
    check.equal(await scene.values(at), 'a', 'closing one log client does not affect another')
  },
  async 'close ends the calls under way'(scene) {
    const log = await scene.open()
    const ended = endOfWait(log, await scene.topic({ name: 'quiet' }))
    const appends = new CountedAppends(scene, await scene.topic())
    await appends.append(log)
    const calls = Array.from({ length: 10 }, () => appends.append(log))
    await log.close()
    await Promise.all(calls)
    check.equal((await ended).code, 'closed')
    await appends.check(['closed'])
  },
}

export const argumentCases: LogCases = {
  async 'settings outside their bounds make no topic'(scene) {
    const names = ['', '.a', '-a', 'a b', 'a/b', 'a*', 'a\n', '\u00e4', 'a'.repeat(201), 7]
    const wrong = [
      ...names.map((name) => ({ name })),
      ...[0, 1.5, logLimits.maxPartitions + 1, '1'].map((partitions) => ({ partitions })),
      ...[{ retentionMs: 0 }, { retentionMs: Number.NaN }, { retentionBytes: -1 }, { compact: 'yes' }],
    ] as object[]
    for (const each of wrong) {
      const call = scene.log.create({ name: `${scene.prefix}a`, partitions: 1, ...each })
      await invalidChange(call, JSON.stringify(each))
    }
    await invalidChange(scene.log.remove('a*'), 'remove')
    check.deepEqual(await scene.topics(), [])
  },
  async 'an append outside its bounds stores nothing'(scene) {
    const to = await scene.topic()
    const stamps = [{ id: '' }, { id: 'p'.repeat(201) }, { epoch: -1 }, { sequence: 0.5 }]
    const wrong = [
      ...[[], [null], [{ key: 'k' }], [{ headers: { a: 1 } }], 'a'].map((records) => ({ records })),
      ...stamps.map((stamp) => ({ producer: { id: 'p', epoch: 0, sequence: 0, ...stamp } })),
      ...[{ acks: 'all' }, { compression: 'zip' }],
    ] as object[]
    for (const each of wrong) await invalidChange(scene.append(to, 'a', each), JSON.stringify(each))
    await invalidChange(scene.append({ ...to, partition: -1 }, 'a'), 'an append to partition -1')
    check.deepEqual(await scene.span(to), [0, 0])
  },
  async 'offsets, times and bounds of a read are whole numbers'(scene) {
    const { log } = scene
    const at = await scene.topic()
    for (const wrong of [-1, 0.5, Number.NaN]) {
      for (const field of ['offset', 'bytesMax', 'waitMs'])
        await invalidRead(log.read(at, { offset: 0, [field]: wrong }), `${field} ${wrong}`)
      await invalidRead(log.offsetAt(at, wrong), `offsetAt() with the invalid time ${wrong}`)
      await invalidRead(log.state({ ...at, partition: wrong }), `state() with the invalid partition ${wrong}`)
      await invalidChange(log.trim(at, wrong), `trim() with the invalid offset ${wrong}`)
    }
    await invalidRead(log.read(at, { offset: 0, bytesMax: logLimits.maxReadBytes + 1 }), 'bytesMax')
  },
}
