import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { bytesFromText, textFromBytes } from '../../../../core/base/bytes.ts'
import { asAlthingError } from '../../../../core/contracts/errors.ts'
import type { LogRecord } from '../../../../core/contracts/log.ts'
import type { Disk } from '../../../../core/contracts/world.ts'
import { readBatch } from '../../model/batch.ts'
import { type AppendCommand, decodeLogCommand, encodeAppend } from '../../model/commands.ts'
import { PartitionModel } from '../../model/partition-model.ts'
import { MemoryFiles } from '../../../../cluster/snapshots/memory-files.ts'
import { GroupFiles } from '../../../../cluster/storage/group-files.ts'
import { FailureLatch } from '../../../../cluster/wal/failure-latch.ts'
import { Compaction, tombstoneMs } from './compaction.ts'
import { type Frame, frameBytes, makeFrame } from './frame.ts'
import { Segments } from './segments.ts'

type Change = readonly [key: string, value: string | undefined]

/** The files of one copy, with what their owner does. The time of a batch is ten times its offset. */
class Copy {
  readonly failures: unknown[] = []
  model = new PartitionModel()
  segments!: Segments
  files!: GroupFiles
  readonly disk: Disk = new MemoryFiles()
  segmentBytes = 200

  async open(): Promise<this> {
    await this.files?.close()
    this.files = new GroupFiles(this.disk, 'group', new FailureLatch('group'))
    const failed = (cause: unknown) => void this.failures.push(cause)
    this.segments = await Segments.open({ ...this, failed }, this.model.highWatermark)
    return this
  }

  append(changes: readonly Change[], compression: 'none' | 'gzip' = 'none'): void {
    const records = changes.map(([key, value]) => ({
      key: bytesFromText(key),
      value: value === undefined ? undefined : bytesFromText(value),
    }))
    const command = decodeLogCommand(encodeAppend({ records, compression })) as AppendCommand
    const offset = this.model.highWatermark
    this.model.apply(command)
    this.segments.append(makeFrame(offset, offset + changes.length, 10 * offset, command.batch))
  }

  fill(count: number, value = 'x'.repeat(40)): void {
    for (let i = 0; i < count; i++) this.append([[`${i}`, value]])
  }

  async records(from = 0): Promise<LogRecord[]> {
    const records: LogRecord[] = []
    for (let offset = from; offset < this.segments.end;) {
      const frames = await this.segments.read(offset, 1)
      for (const frame of frames) readBatch(frame.batch, frame, offset, records)
      offset = frames.at(-1)?.end ?? Number.NaN
    }
    return records
  }

  async flip(name: string | undefined, at: (size: number) => number): Promise<void> {
    const file = await this.disk.open(`group/${name}`)
    const position = at(await file.size())
    await file.write(position, [(await file.read(position, 1)).map((byte) => byte ^ 1)])
  }
}

const offsetsOf = (records: readonly LogRecord[]) => records.map(({ offset }) => offset)
const upTo = (end: number, from = 0) => Array.from({ length: end - from }, (_, i) => from + i)
const failureOf = (call: Promise<unknown>) => call.then(() => undefined, asAlthingError)

describe('the segments of a partition', () => {
  test('find every offset and time by the sparse index, also after a restart', async () => {
    const copy = new Copy()
    copy.segmentBytes = 100_000
    await copy.open()
    copy.fill(300, 'x'.repeat(1_000))
    for (let life = 0; life < 2; life++) {
      for (const offset of upTo(300)) {
        expect((await copy.segments.read(offset, 1))[0]?.offset).toBe(offset)
        expect(await copy.segments.offsetAtTime(10 * offset - 9)).toBe(offset)
      }
      expect(await copy.segments.offsetAtTime(2_991)).toBeUndefined()
      const kept = 300 - ((await copy.segments.offsetOfLast(150_000)) ?? 0)
      expect(kept).toBeGreaterThanOrEqual(145)
      expect(kept).toBeLessThan(145 + 17)
      await copy.segments.sync()
      await copy.open()
    }
  })

  test.each([0, 1, 3, 7, 10])(
    'a restart keeps the %i offsets of the snapshot and cuts the rest',
    async (kept) => {
      const copy = await new Copy().open()
      copy.fill(kept)
      const snapshot = copy.model.snapshot()
      copy.fill(8)
      await copy.segments.sync()
      copy.model.restore(snapshot)
      await copy.open()
      expect(offsetsOf(await copy.records())).toEqual(upTo(kept))
      copy.fill(4)
      expect(offsetsOf(await copy.records())).toEqual(upTo(kept + 4))
    },
  )

  test.each([
    ['a batch', (copy: Copy, names: string[]) => copy.flip(names[1], () => 40)],
    ['the length of a batch', (copy: Copy, names: string[]) => copy.flip(names[1], () => 7)],
    ['an index', (copy: Copy, names: string[]) => copy.flip(names[1], (size) => size - 40)],
    ['a trailer', (copy: Copy, names: string[]) => copy.flip(names[1], (size) => size - 30)],
    ['the open segment', (copy: Copy, names: string[]) => copy.flip(names.at(-1), () => 40)],
    ['the order of files', (copy: Copy, names: string[]) => copy.disk.remove(`group/${names[1]}`)],
    ['the last file', (copy: Copy, names: string[]) => copy.disk.remove(`group/${names.at(-1)}`)],
  ])('damage to %s is never passed over', async (_what, damage) => {
    const copy = await new Copy().open()
    copy.fill(10)
    await copy.segments.sync()
    await damage(copy, await copy.disk.list('group'))
    const before = await copy.disk.list('group')
    const failure = await failureOf(copy.open().then(() => copy.records()))
    expect(failure).toMatchObject({
      code: 'corrupt',
      message: expect.stringContaining('.segment is damaged'),
    })
    expect(await copy.disk.list('group')).toEqual(before)
  })

  test.each([
    ['another file', 2, 0],
    ['another place in its file', 1, 1],
  ])('a whole batch that the disk has put there from %s is damage', async (_where, file, batch) => {
    const copy = await new Copy().open()
    copy.fill(10)
    await copy.segments.sync()
    const names = await copy.disk.list('group')
    const bytes = frameBytes((await copy.segments.read(0, 1))[0] as Frame)
    const stray = await (await copy.disk.open(`group/${names[file]}`)).read(batch * bytes, bytes)
    await (await copy.disk.open(`group/${names[1]}`)).write(0, [stray])
    expect(await failureOf(copy.open().then(() => copy.records()))).toMatchObject({ code: 'corrupt' })
  })

  test("another partition's file of the same name is damage", async () => {
    const copy = await new Copy().open()
    copy.fill(1)
    await copy.segments.sync()
    const [name] = await copy.disk.list('group')
    await copy.disk.rename(`group/${name}`, `other/${name}`)
    const files = new GroupFiles(copy.disk, 'other', new FailureLatch('other'))
    const opening = Segments.open({ files, segmentBytes: 200, failed: () => {} }, 1)
    expect(await failureOf(opening)).toMatchObject({ code: 'corrupt' })
  })

  test('a trim gives whole files back, and the last one too', async () => {
    const copy = await new Copy().open()
    copy.fill(10)
    copy.segments.dropBefore(7)
    expect(offsetsOf(await copy.records(7))).toEqual([7, 8, 9])
    expect(await copy.disk.list('group')).toHaveLength(2)
    copy.segments.dropBefore(10)
    await copy.segments.sync()
    expect(await copy.disk.list('group')).toEqual([])
    await copy.open()
    copy.fill(1)
    expect(offsetsOf(await copy.records(10))).toEqual([10])
  })
})

describe('compaction', () => {
  const change = fc.tuple(fc.constantFrom(...'abcdef'), fc.option(fc.string(), { nil: undefined, freq: 4 }))
  const step = fc.record({
    changes: fc.array(change, { minLength: 1, maxLength: 5 }),
    compression: fc.constantFrom('none' as const, 'gzip' as const),
    then: fc.constantFrom('nothing', 'nothing', 'compact', 'restart'),
  })

  test('keeps the newest record of every key at its offset, and in the end no other', async () => {
    await fc.assert(
      fc.property(fc.array(step, { minLength: 1, maxLength: 40 }), async (steps) => {
        const copy = await new Copy().open()
        const all: Change[] = []
        for (const { changes, compression, then } of steps) {
          copy.append(changes, compression)
          all.push(...changes)
          if (then === 'compact') await new Compaction(copy).run(0)
          if (then === 'restart') await copy.segments.sync().then(() => copy.open())
        }
        const newest = [...new Map(all.map(([key], offset) => [key, offset])).values()].sort((a, b) => a - b)
        copy.segments.seal()
        await new Compaction(copy).run(0)
        const records = await copy.records()
        expect(offsetsOf(records)).toEqual(newest)
        for (const { offset, key, value } of records)
          expect([key, value].map((bytes) => bytes && textFromBytes(bytes))).toEqual(all[offset])
        await new Compaction(copy).run(2 * tombstoneMs)
        expect(offsetsOf(await copy.records())).toEqual(
          newest.filter((offset) => all[offset]?.[1] !== undefined),
        )
        expect(copy.failures).toEqual([])
      }),
      { numRuns: 60 },
    )
  })

  test('merges files, and a start removes those that a crash has left of them', async () => {
    const copy = await new Copy().open()
    for (let i = 0; i < 30; i++) copy.append([['same', 'x'.repeat(40)]])
    await new Compaction(copy).run(0)
    const before = await copy.disk.list('group')
    const left = await copy.disk.read(`group/${before[1]}`)
    await new Compaction(copy).run(0)
    const after = await copy.disk.list('group')
    expect(after.length).toBeLessThan(before.length / 2)
    await (await copy.disk.open(`group/${before[1]}`, { create: true })).write(0, [left])
    await copy.open()
    expect(await copy.disk.list('group')).toEqual(after)
    expect(offsetsOf(await copy.records())).toEqual([29])
  })
})
