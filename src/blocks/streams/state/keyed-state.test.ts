import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { effort } from '../../../../test/levels/level.ts'
import { MemoryFiles } from '../../../cluster/snapshots/memory-files.ts'
import { FolderStorage } from './folder-storage.ts'
import { type Cell, KeyedState, valueAt } from './keyed-state.ts'
import type { RunInfo } from './run-format.ts'
import { RunStack } from './run-stack.ts'
import { after, isTimed, keyOf, untimed, prefixOf, timedKey, timeOf } from './state-keys.ts'

const plainKey = (key: string): string => prefixOf(untimed) + key

/** The state of one instance, with what its owner does. */
class Owner {
  readonly disk = new MemoryFiles()
  state!: KeyedState
  stack!: RunStack
  saved = { runs: [] as RunInfo[], frontier: timedKey(0, '') }
  #token = 0

  async start(memoryBytes = 2_000): Promise<this> {
    await this.stack?.close()
    this.stack = await RunStack.open(new FolderStorage(this.disk, 'storage'), this.saved.runs, ++this.#token)
    await this.stack.sweep()
    this.state = new KeyedState(this.stack, this.saved.frontier, memoryBytes)
    return this
  }

  async cell(key: string): Promise<Cell> {
    return (await this.cells([key]))[0] as Cell
  }

  async cells(keys: readonly string[]): Promise<Cell[]> {
    const cells = keys.map((key) => this.state.request(isTimed(key) ? timeOf(key) : untimed, keyOf(key)))
    await this.state.load()
    return cells
  }

  async commit(): Promise<void> {
    const { runs, committed } = await this.state.forCheckpoint()
    const { frontier, passedMs } = this.state
    this.saved = { runs, frontier }
    await committed()
    this.stack.mergeWhenDue({ frontier, passedMs }, () => {})
  }
}

const name = fc.constantFrom('', 'a', 'ab', 'b', 'größe', '\u{1F600}', '\uFFFD', '\0', '__proto__')
const value = fc.oneof(fc.nat(), fc.constant(null), fc.constant('x'.repeat(5_000)))
const step = fc.oneof(
  { weight: 4, arbitrary: fc.record({ name, value: fc.option(value, { nil: undefined }), ttl: fc.nat(6) }) },
  { weight: 4, arbitrary: fc.record({ name, value, inMs: fc.nat(8) }) },
  { weight: 5, arbitrary: fc.constant('commit' as const) },
  { weight: 2, arbitrary: fc.constant('fire' as const) },
  { weight: 1, arbitrary: fc.constant('crash' as const) },
)

test('is a sorted map, through checkpoints, merges, evictions and crashes', async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 40, maxLength: 150 }), async (steps) => {
      const owner = await new Owner().start()
      let model = new Map<string, readonly [value: unknown, expiresMs: number]>()
      let committed = new Map(model)
      let nowMs = 0
      for (const each of steps) {
        const { state } = owner
        if (each === 'commit') committed = await owner.commit().then(() => new Map(model))
        else if (each === 'crash') model = await owner.start().then(() => new Map(committed))
        else if (each === 'fire') {
          nowMs += 2
          const due = [...model.keys()]
            .filter((key) => key < timedKey(nowMs, ''))
            .sort()
            .slice(0, 3)
          const { entries } = await state.due(nowMs, 3)
          expect(entries.map(({ timeMs, key, value }) => [timedKey(timeMs, key), value])).toEqual(
            due.map((key) => [key, model.get(key)?.[0]]),
          )
          const last = entries.at(-1)
          state.passed = last === undefined ? { timeMs: nowMs, key: '' } : after(last)
          for (const key of due) model.delete(key)
        } else {
          const key = 'inMs' in each ? timedKey(nowMs + each.inMs, each.name) : plainKey(each.name)
          const cell = await owner.cell(key)
          const [expected, expiredMs = 0] = model.get(key) ?? []
          expect(valueAt(cell, nowMs)).toEqual(expiredMs !== 0 && expiredMs <= nowMs ? undefined : expected)
          const expiresMs = 'ttl' in each && each.ttl > 0 ? nowMs + each.ttl : 0
          state.set(cell, each.value, expiresMs)
          model.set(key, [each.value, expiresMs])
        }
      }
      await owner.start()
      expect(await owner.disk.list('storage')).toHaveLength(owner.saved.runs.length)
    }),
    { numRuns: effort(40, 150) },
  )
})

test('holds far more than its memory in few runs, and gives the space of expired keys back', async () => {
  const owner = await new Owner().start(50_000)
  const keysOf = (round: number) =>
    Array.from({ length: 500 }, (_, i) => plainKey(`${i * 60 + (round % 60)}`))
  for (let round = 0; round < 60; round++) {
    for (const cell of await owner.cells(keysOf(round))) owner.state.set(cell, plainKey(cell.key), 10)
    await owner.commit()
  }
  expect(owner.saved.runs.length).toBeLessThan(16)
  for (const round of [0, 31, 59])
    expect((await owner.cells(keysOf(round))).map((cell) => cell.value)).toEqual(keysOf(round))
  owner.state.passed = { timeMs: 10, key: '' }
  for (let round = 0; round < 120; round++) {
    for (const cell of await owner.cells(keysOf(round).map((key) => `${key}+`))) owner.state.set(cell, 1, 10)
    await owner.commit()
  }
  expect(owner.saved.runs.reduce((sum, { entries }) => sum + entries, 0)).toBeLessThan(15_000)
})

test('gives maps, sets, dates, big numbers and bytes back as they were', async () => {
  const owner = await new Owner().start()
  const kept = {
    m: new Map([[1, new Set(['a'])]]),
    d: new Date(5),
    n: 2n ** 70n,
    b: new Uint8Array([1]),
    i: -Infinity,
  }
  owner.state.set(await owner.cell('k'), kept)
  await owner.commit()
  await owner.start()
  expect((await owner.cell('k')).value).toEqual(kept)
  owner.state.set(await owner.cell('k'), { f: () => {} })
  await expect(owner.commit()).rejects.toThrow('a function cannot be kept')
})

test.each(['__proto__', 'toJSON', 'constructor', 'hasOwnProperty', 'toString'])(
  'keeps a field named %s',
  async (name) => {
    const owner = await new Owner().start()
    const text = `{"counts":{"${name}":1,"other":2}}`
    owner.state.set(await owner.cell('k'), JSON.parse(text))
    await owner.commit()
    await owner.start()
    expect(JSON.stringify((await owner.cell('k')).value)).toBe(text)
  },
)

test('notices every changed byte of a run', async () => {
  const owner = await new Owner().start()
  owner.state.set(await owner.cell('k'), 'value')
  await owner.commit()
  const file = await owner.disk.open(`storage/${owner.saved.runs[0]?.name}.run`)
  for (let at = 0; at < (await file.size()); at++) {
    const byte = await file.read(at, 1)
    await file.write(at, [byte.map((each) => each ^ 4)])
    await expect(owner.start().then(() => owner.cell('k'))).rejects.toMatchObject({ code: 'corrupt' })
    await file.write(at, [byte])
  }
})
