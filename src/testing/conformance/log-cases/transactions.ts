import { strict as check } from 'node:assert'
import type { NativeWriter, Partition, TransactionMarker } from '../../../core/contracts/log.ts'
import { proving } from '../conformance-case.ts'
import { type LogCases, type LogScene, recordsOf, valuesOf } from '../log-scene.ts'
import { conflictingChange, failureOf, invalidChange, notFoundChange, staleChange } from '../refusals.ts'
import { stamped } from './stamps.ts'

/** A producer that appends to one partition in transactions. */
export class MarkingProducer {
  readonly #scene: LogScene
  readonly #to: Partition
  readonly #id: string
  #sequence = 0

  constructor(scene: LogScene, to: Partition, id = 'p') {
    this.#scene = scene
    this.#to = to
    this.#id = id
  }

  append(values: string, transaction?: number): Promise<number> {
    return this.#scene.append(this.#to, values, { ...stamped(this.#id, 0, ++this.#sequence), transaction })
  }

  async end(transaction: number, outcome: TransactionMarker['outcome']): Promise<void> {
    await this.#scene.log.endTransaction?.(this.#to, { producer: this.#id, transaction, outcome })
  }
}

function marking(
  play: (scene: LogScene, to: Partition, p: MarkingProducer) => Promise<void>,
): LogCases[string] {
  return {
    proves: 'markers',
    async play(scene) {
      const to = await scene.topic()
      await play(scene, to, new MarkingProducer(scene, to))
    },
  }
}

/** Conformance cases for transactions that a commit or abort marker in the partition ends. A letter is a record. */
export const markerCases: LogCases = {
  'readers wait at an open transaction until its marker': marking(async (scene, to, p) => {
    await scene.append(to, 'a')
    await p.append('bc', 1)
    await scene.append(to, 'd')
    await p.append('e', 1)
    check.equal(await scene.values(to), 'a')
    check.equal(await scene.values(to, 3), '', 'also from an offset behind it')
    check.deepEqual((await scene.log.state(to)).open, [{ producer: 'p', transaction: 1, offset: 1 }])
    await p.end(1, 'commit')
    check.deepEqual([await scene.values(to), (await scene.log.state(to)).open], ['abcde', []])
  }),
  'the records of an aborted transaction are never read': marking(async (scene, to, p) => {
    await p.append('xx', 1)
    await scene.append(to, 'a')
    await p.append('x', 1)
    await p.end(1, 'abort')
    await p.append('b', 2)
    await p.end(2, 'commit')
    const last = await p.append('x', 3)
    await p.end(3, 'abort')
    check.deepEqual([await scene.values(to), await scene.values(to, 1)], ['ab', 'ab'])
    const { records, next } = await scene.log.read(to, { offset: last })
    check.ok(records.length === 0 && next > last, 'a reader skips the records of an aborted transaction')
  }),
  'open transactions are listed oldest first, and the oldest holds readers': marking(async (scene, to, p) => {
    const a = new MarkingProducer(scene, to, 'a')
    await p.append('1', 7)
    await a.append('2', 1)
    const open = (await scene.log.state(to)).open.map(({ producer, offset }) => `${producer}${offset}`)
    check.deepEqual(open, ['p0', 'a1'])
    await a.end(1, 'commit')
    check.equal(await scene.values(to), '')
    await p.end(7, 'abort')
    check.equal(await scene.values(to), '2')
  }),
  'the first marker counts, and ends the appends of its transaction': marking(async (scene, to, p) => {
    await p.append('a', 1)
    await p.end(1, 'commit')
    await p.end(1, 'abort')
    await staleChange(p.append('x', 1), 'an append to a transaction that has ended')
    await p.append('x', 2)
    await p.end(1, 'commit')
    check.equal(await scene.values(to), 'a', 'the marker of an earlier transaction ends no later one')
    await p.end(2, 'abort')
    await p.end(2, 'commit')
    check.equal(await scene.values(to), 'a')
  }),
  'a marker that comes before its records refuses them': marking(async (scene, to, p) => {
    await p.end(1, 'abort')
    await staleChange(p.append('x', 1), 'an append to a transaction that has ended')
    await p.append('a')
    check.equal(await scene.values(to), 'a')
  }),
  'a producer with an open transaction appends nothing else': marking(async (scene, to, p) => {
    await p.append('a', 1)
    await conflictingChange(p.append('x'), 'a plain append by a producer with an open transaction')
    await conflictingChange(p.append('x', 2), 'an append to a new transaction while the previous one is open')
    await p.end(1, 'commit')
    check.equal(await scene.values(to), 'a')
  }),
  'a marker wakes a read that waits': marking(async (scene, to, p) => {
    await p.append('a', 1)
    const ended = scene.sleep(20).then(() => p.end(1, 'commit'))
    let values = ''
    while (values !== 'a')
      values = valuesOf((await scene.log.read(to, { offset: 0, waitMs: 600_000 })).records)
    await ended
  }),
  'a transaction needs a producer and a quorum, and a marker its bounds': marking(async (scene, to, p) => {
    await invalidChange(
      scene.append(to, 'x', { transaction: 1 }),
      'a transactional append without a producer',
    )
    const hasty = scene.append(to, 'x', { ...stamped('p', 0, 0), transaction: 1, acks: 'leader' })
    await invalidChange(hasty, "a transactional append with acks 'leader'")
    await invalidChange(p.append('x', 0), 'an append with transaction number 0')
    await invalidChange(p.end(0, 'commit'), 'ending transaction number 0')
    await invalidChange(p.end(1, 'maybe' as 'commit'), 'ending a transaction with an invalid outcome')
    const elsewhere = new MarkingProducer(scene, { ...to, partition: 1 })
    await notFoundChange(elsewhere.end(1, 'abort'), 'ending a transaction on a partition that does not exist')
  }),
}

async function writerOf(scene: LogScene, of: Partition, group = 'g'): Promise<NativeWriter> {
  const { native } = await scene.open()
  check.ok(native !== undefined, 'the log has native transactions')
  return await native.writer(scene.prefix + group, of)
}

/** Cases for an engine's own transactions, which append records and move a consumer group's offset atomically. */
export const nativeCases: LogCases = proving('native-transactions', {
  async 'a commit appends to all partitions and moves the offset of its group alone'(scene) {
    const from = await scene.topic({ partitions: 2 })
    const b = await scene.topic({ name: 'b' })
    const c = await scene.topic({ name: 'c' })
    const writer = await writerOf(scene, from)
    check.equal(writer.committed, undefined)
    const appends = [b, c, b].map((to, n) => ({ ...to, records: recordsOf(`${n}${n}`) }))
    await writer.commit(appends, 5)
    await writer.commit(appends.slice(1, 2), 6)
    await writer.commit([], 7)
    await writer.close()
    const values = async (): Promise<string> => `${await scene.values(b)} ${await scene.values(c)}`
    await scene.eventually('the records are read', async () => (await values()) === '0022 1111')
    check.equal((await writerOf(scene, from)).committed, 7)
    check.equal((await writerOf(scene, from, 'other')).committed, undefined)
    check.equal((await writerOf(scene, { ...from, partition: 1 })).committed, undefined)
  },
  async 'a writer that another has replaced commits nothing'(scene) {
    const to = await scene.topic()
    const former = await writerOf(scene, to)
    await former.commit([{ ...to, records: recordsOf('a') }], 1)
    const writer = await writerOf(scene, to)
    check.equal(writer.committed, 1)
    await staleChange(
      former.commit([{ ...to, records: recordsOf('x') }], 2),
      'a commit by a writer that was replaced',
    )
    await writer.commit([{ ...to, records: recordsOf('b') }], 3)
    await staleChange(former.commit([], 4), 'a second commit by a writer that was replaced')
    await scene.eventually('the records are read', async () => (await scene.values(to)) === 'ab')
    check.equal((await writerOf(scene, to)).committed, 3)
  },
  async 'a commit that is given up at any moment is all or nothing, as its outcome and the next writer tell'(
    scene,
  ) {
    const a = await scene.topic()
    const b = await scene.topic({ name: 'b' })
    let expected = ''
    let writer = await writerOf(scene, a)
    for (const [n, letter] of 'abcdefghijklmnop'.split('').entries()) {
      const appends = [a, b].map((to) => ({ ...to, records: recordsOf(letter) }))
      const error = await failureOf(writer.commit(appends, n + 1, n === 15 ? {} : { timeoutMs: 1.4 ** n }))
      writer = await writerOf(scene, a)
      const isDone = writer.committed === n + 1
      check.ok(error?.outcome === 'unknown' || isDone === (error === undefined), `${error}, done: ${isDone}`)
      if (isDone) expected += letter
    }
    for (const of of [a, b]) {
      await scene.eventually('the last record is read', async () => (await scene.values(of)).endsWith('p'))
      check.equal(await scene.values(of), expected)
    }
  },
  async 'a commit that fails in its middle leaves no record and no offset'(scene) {
    const to = await scene.topic()
    const keyed = await scene.topic({ name: 'keyed', compact: true })
    const writer = await writerOf(scene, to)
    const appends = [to, keyed].map((each) => ({ ...each, records: recordsOf('x') }))
    await invalidChange(writer.commit(appends, 9), 'writing a record without a key to a compacted topic')
    await scene.append(to, 'a')
    await scene.eventually('only the later record is read', async () => (await scene.values(to)) === 'a')
    await writer.commit([{ ...to, records: recordsOf('b') }], 2)
    await scene.eventually(
      'the writer can commit again after a failure',
      async () => (await scene.values(to)) === 'ab',
    )
    check.equal((await writerOf(scene, to)).committed, 2)
  },
})
