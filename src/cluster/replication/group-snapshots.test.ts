import { createHash } from 'node:crypto'
import { describe, expect, test } from 'vitest'
import { AlthingError } from '../../core/contracts/errors.ts'
import { Simulation } from '../../testing/world/simulation.ts'
import { GroupSnapshots, type GroupSnapshotsOptions } from './group-snapshots.ts'
import { MemoryStorage } from '../storage/memory-storage.ts'

interface Bench {
  readonly snapshots: GroupSnapshots
  /** Applies the next entry. */
  apply(): void
  /** Indices of the snapshots saved, and when. */
  readonly saved: { readonly index: number; readonly atMs: number }[]
  readonly failures: unknown[]
  fill(isFull: boolean): void
  readonly nowMs: () => number
  readonly sleep: (ms: number) => Promise<void>
}

/** A group whose snapshots are due after 3 entries, or a second. */
async function withSnapshots(
  body: (bench: Bench) => Promise<void>,
  more: Partial<GroupSnapshotsOptions> = {},
): Promise<void> {
  const simulation = new Simulation({ seed: 1 })
  let isDone = false
  simulation.process('node', async ({ clock, timers, logger }) => {
    const storage = new MemoryStorage()
    const startMs = clock.monotonicMs()
    const nowMs = (): number => clock.monotonicMs() - startMs
    const saved: Bench['saved'] = []
    const failures: unknown[] = []
    let applied = 0
    let isFull = false
    const saveSnapshot: MemoryStorage['saveSnapshot'] = async (meta, chunks) => {
      if (isFull) throw new AlthingError('no-space', 'the disk is full')
      await storage.saveSnapshot(meta, chunks)
    }
    const snapshots = new GroupSnapshots({
      storage: Object.assign(Object.create(storage), { saveSnapshot }) as MemoryStorage,
      model: { apply: () => undefined, snapshot: () => [], restore: () => undefined },
      logger,
      timers,
      newest: undefined,
      entriesMax: 3,
      bytesMax: 1_000,
      maxAgeMs: 1_000,
      keepEntries: 0,
      describe: () => ({ index: applied, term: 1, configuration: { voters: [1] } }),
      saved: ({ index }) => saved.push({ index, atMs: nowMs() }),
      fail: (cause) => failures.push(cause),
      ...more,
    })
    const apply = (): void => {
      applied += 1
      snapshots.applied(10)
      snapshots.takeWhenDue(applied)
    }
    const sleep = (ms: number): Promise<void> => new Promise((resolve) => timers.after(ms, resolve))
    await body({ snapshots, apply, saved, failures, fill: (value) => (isFull = value), nowMs, sleep })
    isDone = true
  })
  await simulation.runUntil(() => isDone, { limitMs: 60_000 })
}

describe('a snapshot', () => {
  test('is taken once the first entry that the last one has not is old, and then not again for nothing', async () => {
    await withSnapshots(async ({ apply, saved, sleep }) => {
      apply()
      await sleep(600)
      apply()
      await sleep(300)
      expect(saved).toEqual([])
      await sleep(200)
      expect(saved).toMatchObject([{ index: 2 }])
      await sleep(5_000)
      expect(saved.length).toBe(1)
      apply()
      await sleep(1_100)
      expect(saved.map(({ index }) => index)).toEqual([2, 3])
    })
  })

  test('taken as the log grew begins the time anew', async () => {
    await withSnapshots(async ({ apply, saved, sleep, nowMs }) => {
      apply()
      await sleep(900)
      apply()
      apply()
      await sleep(50)
      expect(saved).toMatchObject([{ index: 3 }])
      apply()
      const agedMs = nowMs() + 1_000
      await sleep(1_100)
      expect(saved.map(({ index }) => index)).toEqual([3, 4])
      expect(saved[1]?.atMs).toBeGreaterThanOrEqual(agedMs)
    })
  })

  test('that finds no room is tried again when as much time has passed, though nothing more is applied', async () => {
    await withSnapshots(async ({ apply, saved, failures, fill, sleep }) => {
      fill(true)
      apply()
      await sleep(1_100)
      expect(saved).toEqual([])
      fill(false)
      await sleep(1_000)
      expect(saved).toMatchObject([{ index: 1 }])
      expect(failures).toEqual([])
    })
  })

  test('is not begun by a group that has been closed', async () => {
    await withSnapshots(async ({ snapshots, apply, saved, sleep }) => {
      apply()
      snapshots.close()
      apply()
      await sleep(5_000)
      expect(saved).toEqual([])
    })
  })
})

describe('a snapshot of a large state', () => {
  const large = (mebibytes: number, more = {}) => ({
    maxAgeMs: 50_000,
    model: {
      apply: () => undefined,
      snapshot: () => Array.from({ length: 100 }, () => Buffer.from('chunk')),
      stateBytes: () => mebibytes * 1024 * 1024,
      restore: () => undefined,
    },
    ...more,
  })

  test.each([
    ['128 MiB', 3, large(128)],
    ['256 MiB', 6, large(256)],
    ['2 GiB', 12, large(2_048)],
    ['2 GiB, with a length that the user chose,', 3, large(2_048, { isFixed: true })],
  ])('of %s is due after %i entries', async (_, index, more) => {
    await withSnapshots(async ({ apply, saved, sleep }) => {
      while (saved.length === 0) {
        apply()
        await sleep(10)
      }
      expect(saved).toMatchObject([{ index }])
    }, more)
  })

  test('makes way for writes, until somebody waits for it', async () => {
    await withSnapshots(async ({ apply, saved, sleep, snapshots, nowMs }) => {
      for (let i = 0; i < 7; i++) apply()
      await sleep(500)
      expect(saved).toEqual([])
      await snapshots.take(0)
      expect(saved).toMatchObject([{ index: 6 }, { index: 7 }])
      expect(nowMs()).toBeLessThan(600)
    }, large(256))
  })

  test('hurries once the log has grown too much meanwhile', async () => {
    await withSnapshots(async ({ apply, saved, sleep }) => {
      for (let i = 0; i < 6 + 101; i++) apply()
      await sleep(100)
      expect(saved).toMatchObject([{ index: 6 }])
    }, large(256))
  })

  test('lets the log keep a few more segments, but not for ever', async () => {
    await withSnapshots(async ({ snapshots }) => {
      expect([1, 2, 3, 4].map(() => snapshots.mayKeepSegment())).toEqual([true, true, true, false])
    }, large(2_048))
    await withSnapshots(async ({ snapshots }) => expect(snapshots.mayKeepSegment()).toBe(false), large(128))
  })
})

describe('snapshots that the members agree on', () => {
  test('are only asked for when they are due, and again while none comes', async () => {
    let requests = 0
    await withSnapshots(
      async ({ apply, saved, sleep }) => {
        for (let i = 0; i < 3; i++) apply()
        expect(requests).toBe(1)
        await sleep(2_500)
        expect([requests, saved]).toEqual([3, []])
      },
      { wanted: () => requests++ },
    )
  })

  test('hold the state of their moment, and wait their turn while another is written', async () => {
    const digests: [number, string][] = []
    let state = ''
    const more: Partial<GroupSnapshotsOptions> = {
      wanted: () => {},
      model: { apply: () => undefined, snapshot: () => [Buffer.from(state)], restore: () => undefined },
      saved: ({ index }, _, digest = Buffer.alloc(0)) =>
        digests.push([index, Buffer.from(digest).toString('hex')]),
    }
    await withSnapshots(async ({ apply, snapshots, sleep }) => {
      for (state of ['one', 'two', 'three']) {
        apply()
        snapshots.takeAgreed()
      }
      state = 'later'
      apply()
      await sleep(10)
    }, more)
    const sha = (text: string) => createHash('sha256').update(text).digest('hex')
    expect(digests).toEqual([
      [1, sha('one')],
      [2, sha('two')],
      [3, sha('three')],
    ])
  })

  test('replace nothing unless the receiver vouches for their content', async () => {
    const meta = { index: 7, term: 1, configuration: { voters: [1] } }
    const [sender, receiver] = [new MemoryStorage(), new MemoryStorage()]
    await sender.saveSnapshot(meta, [Buffer.from('st'), Buffer.from('ate')])
    const file = await sender.openSnapshot()
    const bytes = (await file?.read(0, file.size)) as Uint8Array
    const receive = async (expected: string) => {
      const transfer = receiver.receiveSnapshot(meta, 1)
      await transfer.write(0, bytes)
      await transfer.finish((digest) => createHash('sha256').update(expected).digest().equals(digest))
    }
    await expect(receive('other')).rejects.toMatchObject({ code: 'corrupt' })
    expect(await receiver.openSnapshot()).toBeUndefined()
    await receive('state')
    expect((await receiver.openSnapshot())?.meta).toEqual(meta)
  })
})
