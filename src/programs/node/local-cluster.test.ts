import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { pause } from '../../core/contracts/waiting.ts'
import { NodeLogger } from '../../world/logger.ts'
import { createNodeWorld } from '../../world/node-world.ts'
import { writeNote } from '../../server/cluster-note.ts'
import { LocalCluster } from './local-cluster.ts'
import { Supervisor } from './supervisor.ts'

test('a local cluster whose folder cannot be made says which, and starts nothing', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'althing-local-'))
  try {
    const dataFolder = join(folder, 'file')
    writeFileSync(dataFolder, '')
    const world = createNodeWorld({ dataFolder, logger: new NodeLogger('error') })
    await expect(LocalCluster.start({ world, nodes: 1, dataFolder })).rejects.toMatchObject({
      code: 'disk-failed',
      outcome: 'none',
      message: expect.stringContaining(`the folder ${dataFolder} cannot be made: EEXIST`) as string,
    })
  } finally {
    rmSync(folder, { recursive: true })
  }
})

test('a local cluster keeps the protocol of its folder', async () => {
  const dataFolder = mkdtempSync(join(tmpdir(), 'althing-local-'))
  try {
    writeNote(dataFolder, [{ id: 1, address: '127.0.0.1:1', protocol: 'zab' }])
    const world = createNodeWorld({ dataFolder, logger: new NodeLogger('error') })
    await expect(LocalCluster.start({ world, dataFolder, protocol: 'raft' })).rejects.toThrow(
      'on zab, not on raft',
    )
  } finally {
    rmSync(dataFolder, { recursive: true })
  }
})

test.each([
  [{ regions: ['eu', 'a b'] }, 'region'],
  [{ zones: [''] }, 'zone'],
  [{ regions: ['a', 'b', 'c', 'd'] }, 'regions'],
  [{ delays: '100ms' }, 'regions'],
  [{ protocol: 'pbft' as const }, 'nodes'],
  [{ regions: ['eu', 'us'], delays: 'eu:asia=100ms' }, 'delays'],
])('%j is refused before its folder is made', async (given, field) => {
  const dataFolder = join(tmpdir(), `althing-never-made-${process.pid}`)
  const world = createNodeWorld({ dataFolder, logger: new NodeLogger('error') })
  await expect(LocalCluster.start({ world, nodes: 3, dataFolder, ...given })).rejects.toMatchObject({
    code: 'invalid-argument',
    details: { field },
  })
  expect(existsSync(dataFolder)).toBe(false)
})

test.skipIf(!existsSync('/proc/self'))(
  'nor does it try for ever where no folder can be made at all',
  async () => {
    const dataFolder = '/proc/althing/data'
    const world = createNodeWorld({ dataFolder, logger: new NodeLogger('error') })
    await expect(LocalCluster.start({ world, nodes: 1, dataFolder })).rejects.toMatchObject({
      code: 'disk-failed',
      message: expect.stringContaining(`the folder ${dataFolder} cannot be made: ENOENT`) as string,
    })
  },
)

test('a local cluster waits for as long as a node reports progress, and no longer', async () => {
  const dataFolder = mkdtempSync(join(tmpdir(), 'althing-local-'))
  let nowMs = 0
  const world = { ...createNodeWorld({ dataFolder }), clock: { monotonicMs: () => nowMs, wallMs: () => 0 } }
  const add = vi.spyOn(Supervisor.prototype, 'add').mockReturnValue()
  const cluster = await LocalCluster.start({ world, nodes: 1, dataFolder })
  try {
    const shown: string[] = []
    const ended = cluster
      .ready(30_000, (progress) => shown.push(progress))
      .catch((error: unknown) => ({ error, nowMs }))
    for (const progress of ['a', 'b', 'c']) {
      add.mock.lastCall?.[0].onLogLine?.(JSON.stringify({ progress, msg: 'recovering' }))
      nowMs += 25_000
      await pause(world, 60)
    }
    nowMs += 25_000
    expect(await ended).toMatchObject({ error: { code: 'timeout' }, nowMs: 100_000 })
    expect(shown).toEqual(['node-1: a', 'node-1: b', 'node-1: c'])
  } finally {
    add.mockRestore()
    await cluster.stop()
    rmSync(dataFolder, { recursive: true })
  }
})
