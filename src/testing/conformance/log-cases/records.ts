import { strict as check } from 'node:assert'
import { logLimits, type NewRecord, type Partition, type ReadReply } from '../../../core/contracts/log.ts'
import { type LogCases, type LogScene, recordsOf, textOf, valuesOf } from '../log-scene.ts'
import { bytesOf } from '../plain.ts'
import { invalidChange, oversizedChange, refused } from '../refusals.ts'

const everyByte = Uint8Array.from({ length: 256 }, (_, n) => n)
const empty = new Uint8Array(0)

/** For comparisons, in which absent headers equal empty ones. */
function plain({ key, value, headers = {} }: NewRecord): unknown {
  return [textOf(key), textOf(value), Object.entries(headers).toSorted(([a], [b]) => (a < b ? -1 : 1))]
}

/** Checks that the records are read back as they were appended, with and without compression. */
async function comeBack(scene: LogScene, records: readonly NewRecord[]): Promise<void> {
  const to = await scene.topic()
  await scene.log.append(to, { records })
  await scene.log.append(to, { records, compression: 'gzip' })
  check.deepEqual((await scene.records(to)).map(plain), [...records, ...records].map(plain))
}

/** Conformance cases for a log's records. `scene.append` writes a record for each letter; `span` is `[start, end]`. */
export const recordCases: LogCases = {
  async 'records get consecutive offsets from 0, and are read in that order'(scene) {
    const to = await scene.topic()
    const offsets = [await scene.append(to, 'abc'), await scene.append(to, 'd'), await scene.append(to, 'ef')]
    check.deepEqual(offsets, [0, 3, 4])
    const read = (await scene.records(to)).map(({ offset, value }) => `${offset}${textOf(value)}`)
    check.deepEqual(read, ['0a', '1b', '2c', '3d', '4e', '5f'])
    check.deepEqual(await scene.span(to), [0, 6])
  },
  'keys and values hold any bytes': (scene) =>
    comeBack(scene, [
      { key: everyByte, value: everyByte.toReversed() },
      { key: everyByte.subarray(200, 210), value: everyByte.subarray(10, 14) },
      { key: new Uint8Array(70_000).fill(255), value: bytesOf('\r\n\r\n') },
    ]),
  'an absent key or value is not an empty one': (scene) =>
    comeBack(scene, [{}, { key: empty }, { value: empty }, { key: empty, value: empty }, { key: everyByte }]),
  'headers hold any names and texts': (scene) =>
    comeBack(scene, [
      { headers: Object.fromEntries(['__proto__', 'constructor', 'toString'].map((name) => [name, name])) },
      { headers: { 'line\r\nbreak: x': ' one\ntwo\r\n ', '': 'no name', empty: '', zero: '\0' } },
      {
        headers: {
          'gr\u00f6\u00dfe': '\u4e16\u754c \u{1f30d}',
          mark: '\ufeffa',
          case: 'a',
          Case: 'b',
          7: '7',
        },
      },
      { headers: { 'Nats-Msg-Id': 'same', long: 'x'.repeat(70_000) } },
      { headers: {} },
    ]),
  async 'the largest append is taken, and one more byte is refused'(scene) {
    const to = await scene.topic()
    const room = logLimits.maxBatchBytes - logLimits.recordOverheadBytes
    const value = scene.world.random.bytes(room)
    await oversizedChange(scene.log.append(to, { records: [{ key: bytesOf('k'), value }] }), 'append')
    await scene.log.append(to, { records: [{ value }], compression: 'gzip' })
    const [record] = await scene.records(to)
    check.ok(Buffer.from(value).equals(record?.value ?? empty), 'the value comes back')
    const count = Math.floor(logLimits.maxBatchBytes / logLimits.recordOverheadBytes)
    await scene.log.append(to, { records: Array.from({ length: count }, () => ({})) })
    check.deepEqual(await scene.span(to), [0, count + 1])
    check.equal((await scene.records(to, count - 1)).length, 2)
  },
  async 'an append with one bad record stores none'(scene) {
    const to = await scene.topic()
    const records = [...recordsOf('ab'), { value: 'text' } as unknown as NewRecord]
    await invalidChange(
      scene.log.append(to, { records }),
      'an append whose value is a string instead of bytes',
    )
    check.deepEqual(await scene.span(to), [0, 0])
  },
  async 'the engine shares no bytes with the caller'(scene) {
    const to = await scene.topic()
    const value = bytesOf('abc')
    await scene.log.append(to, { records: [{ value }] })
    value.fill(0)
    for (const record of await scene.records(to)) record.value?.fill(1)
    check.equal(await scene.values(to), 'abc')
  },
  async 'appends arrive whatever they wait for'(scene) {
    const to = await scene.topic()
    for (const [n, acks] of (['none', 'leader', 'quorum'] as const).entries()) {
      const records = recordsOf(`${n}${n}`)
      const { offset = 2 * n } = await scene.log.append(to, { records, acks })
      check.equal(offset, 2 * n)
      for (const { value } of records) value?.fill(0)
      await scene.eventually(`acks '${acks}' arrives`, async () => (await scene.span(to))[1] === 2 * n + 2)
    }
    check.equal(await scene.values(to), '001122')
  },
  async 'concurrent appends of several logs stay whole, at the offsets that they are told'(scene) {
    const to = await scene.topic()
    const logs = [scene.log, await scene.open(), await scene.open()]
    const batches = 'abcdefghijklmnopqrstuvwx'.split('').map((letter, n) => letter.repeat(1 + (n % 5)))
    const offsets = await Promise.all(batches.map((batch, n) => scene.append(to, batch, {}, logs[n % 3])))
    const values = await scene.values(to)
    check.equal(values.length, batches.join('').length)
    check.deepEqual(
      offsets,
      batches.map((batch) => values.indexOf(batch)),
    )
  },
}

/** Reads again until there are records, since a wait may end early and empty. */
async function firstRecords(scene: LogScene, of: Partition, offset: number): Promise<ReadReply> {
  for (;;) {
    const reply = await scene.log.read(of, { offset, waitMs: 600_000 })
    if (reply.records.length > 0) return reply
  }
}

export const readCases: LogCases = {
  async 'a read begins at any offset, also inside a batch'(scene) {
    const to = await scene.topic()
    for (const batch of ['abc', 'd', 'efgh', 'i', 'jk']) await scene.append(to, batch)
    for (const from of [9, 0, 5, 11, 3, 1, 10, 4, 8])
      check.equal(await scene.values(to, from), 'abcdefghijk'.slice(from))
  },
  async 'a read at the high watermark is empty, and one past it is refused'(scene) {
    const to = await scene.topic()
    await scene.append(to, 'ab')
    check.deepEqual(await scene.log.read(to, { offset: 2 }), { records: [], next: 2, highWatermark: 2 })
    for (const waitMs of [0, 600_000])
      await refused(scene.log.read(to, { offset: 3, waitMs }), 'future-revision', 'a read past the end')
  },
  async 'bytesMax bounds a reply, which has at least one record'(scene) {
    const to = await scene.topic()
    const records = [{ value: scene.world.random.bytes(20_000) }]
    for (let n = 0; n < 12; n++) await scene.log.append(to, { records })
    for (const maxBytes of [1, 50_000]) {
      const reply = await scene.log.read(to, { offset: 1, bytesMax: maxBytes })
      const { length } = reply.records
      check.ok(length >= 1 && length <= 4, `${length} records of 20,000 bytes for bytesMax ${maxBytes}`)
      check.deepEqual([reply.next, reply.highWatermark], [1 + length, 12])
    }
  },
  async 'a read that may wait answers at once when there are records'(scene) {
    const to = await scene.topic()
    await scene.append(to, 'a')
    check.equal(valuesOf((await scene.log.read(to, { offset: 0, waitMs: 600_000 })).records), 'a')
  },
  async 'an append of another log wakes every read that waits'(scene) {
    const to = await scene.topic({ partitions: 2 })
    const other = await scene.open()
    for (const [offset, value] of ['a', 'b'].entries()) {
      const waits = Promise.all([firstRecords(scene, to, offset), firstRecords(scene, to, offset)])
      await scene.sleep(20)
      await scene.append({ ...to, partition: 1 }, 'x', {}, other)
      await scene.append(to, value, {}, other)
      for (const { records } of await waits) check.equal(valuesOf(records), value)
    }
  },
  async 'a read that waits holds up no other call of its log'(scene) {
    const to = await scene.topic()
    const wait = firstRecords(scene, to, 0)
    await scene.sleep(20)
    check.deepEqual(await scene.span(to), [0, 0])
    await scene.append(to, 'a')
    check.equal(valuesOf((await wait).records), 'a')
  },
  async 'a wait ends with an empty reply'(scene) {
    const to = await scene.topic()
    check.deepEqual(await scene.log.read(to, { offset: 0, waitMs: 30 }), {
      records: [],
      next: 0,
      highWatermark: 0,
    })
  },
  async 'the time limit of a read counts from the end of its wait'(scene) {
    const to = await scene.topic()
    await scene.values(to)
    const read = scene.log.read(to, { offset: 0, waitMs: 600_000 }, { timeoutMs: 1 })
    await Promise.all([read, scene.sleep(50).then(() => scene.append(to, 'a'))])
  },
}
