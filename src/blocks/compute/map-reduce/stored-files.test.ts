import { gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { withFiles } from '../../files/files.test-support.ts'
import { ComputeService } from '../compute-service.ts'
import type { TaskServices } from '../workers/machine.ts'
import type { MapReduceJob } from './job-definition.ts'
import { splitBlocks, storedReader } from './stored-files.ts'

const lines: MapReduceJob<string, number, string> = { map: (line, emit) => emit(0, line) }

test('each line of a directory is read once and in order, wherever blocks and splits end', () =>
  withFiles(async (bed) => {
    const { files } = bed
    const compute = new ComputeService({ ...bed, files: () => files })
    await compute.work({ tasks: { lines } })
    // Blocks have 256 bytes. Lines end before, at and behind their ends, and one covers several.
    const long = [255, 254, 0, 256, 900, 3].map((length) => 'a'.repeat(length))
    await files.write('/in/a', `${long.join('\n')}\n${'上'.repeat(100)}`, { parents: true })
    await files.write('/in/b/log', 'one\r\ntw', { parents: true })
    await files.append('/in/b/log', 'o\r\n')
    await files.write('/in/c', Buffer.from(`\uFEFF${'é'.repeat(200)}\nend`, 'utf16le'))
    await files.write('/in/d', `${'r'.repeat(255)}\r\nlast`)
    await files.write('/in/.hidden', 'no')
    await files.write('/in/empty', '')
    const due = [
      ...long,
      '上'.repeat(100),
      'one',
      'two',
      'é'.repeat(200),
      'end',
      'r'.repeat(255),
      'last',
    ].map((line) => [0, line])
    for (const splitSize of [200, 256, undefined]) {
      const result = await compute.mapReduce('lines', { input: { stored: '/in' }, splitSize })
      expect(await result.toArray()).toEqual(due)
      expect(result.stages[0]).not.toHaveProperty('local')
      await expect(result.save('/none/out', { parents: false })).rejects.toMatchObject({ code: 'not-found' })
      await result.save('/reports/out')
      expect(await files.readText('/reports/out')).toBe(
        due.map((pair) => `${JSON.stringify(pair)}\n`).join(''),
      )
    }
    await compute.close()
  }))

test('a saved result has the items of a Set, and a NaN is refused', () =>
  withFiles(async (bed) => {
    const compute = new ComputeService({ ...bed, files: () => bed.files })
    const sets: MapReduceJob<number> = { map: (n, emit) => emit('k', new Set([n / n])) }
    await compute.work({ tasks: { sets } })
    await (await compute.mapReduce('sets', { input: [5] })).save('/out')
    const undefinedRatio = await compute.mapReduce('sets', { input: [0] })
    await expect(undefinedRatio.save('/out')).rejects.toThrow('NaN')
    expect(await bed.files.readText('/out')).toBe('["k",[1]]\n')
    await compute.close()
  }))

test('stored tables are read across blocks, packed or not, and a row that map throws at is named', () =>
  withFiles(async (bed) => {
    const { files } = bed
    const compute = new ComputeService({ ...bed, files: () => files })
    const notes: MapReduceJob<{ id: string; note: string }, string, number, string> = {
      map({ id, note }, emit, { params }) {
        if (id === params) throw new Error('not this one')
        emit(note, 1)
      },
      combine: (a, b) => a + b,
    }
    await compute.work({ tasks: { notes } })
    const rows = Array.from({ length: 200 }, (_, id) => `${id};"ä;\r\nb"\r\n`)
    const table = Buffer.from(`id;note\r\n${rows.join('')}`, 'latin1')
    await files.write('/in/plain', table, { parents: true })
    await files.write('/in/packed', gzipSync(table))
    const run = (stored: string, params?: string) =>
      compute.mapReduce('notes', {
        input: { stored, format: 'csv', encoding: 'latin1' },
        params,
        splitSize: 300,
        attempts: 1,
      })
    expect(await (await run('/in')).toArray()).toEqual([['ä;\nb', 400]])
    await expect(run('/in/packed', '150')).rejects.toThrow('/in/packed, line 302: not this one')
    await compute.close()
  }))

test('a missing path is named, and a file that changes during the job fails it', () =>
  withFiles(async (bed) => {
    const { files } = bed
    const compute = new ComputeService({ ...bed, files: () => files })
    const run = (stored: string) => compute.mapReduce('lines', { input: { stored }, attempts: 1 })
    await expect(run('/in')).rejects.toThrow('there is no stored file or directory /in')
    await expect(run('in')).rejects.toMatchObject({ code: 'invalid-argument' })
    await files.write('/in', 'old')
    const failure = run('/in').catch((error: unknown) => error)
    while ((await compute.status()).tasks.length === 0);
    await files.write('/in', 'new')
    await compute.work({ tasks: { lines } })
    expect(await failure).toMatchObject({ code: 'failed', message: expect.stringContaining('/in') })
    await compute.close()
  }))

test('a split ends with a block, and wants the hosts that hold most of it', () => {
  const block = (from: number, to: number, ...hosts: string[]) => ({
    path: '/a',
    etag: 'e',
    from,
    to,
    hosts,
    zones: [],
  })
  const splits = splitBlocks(
    [block(0, 120, 'b', 'a'), block(120, 170, 'a', 'c'), block(170, 200, 'c', 'd')],
    100,
  )
  expect(splits.map(({ ranges, near }) => [ranges.map(({ from, to }) => [from, to]), near?.hosts])).toEqual([
    [[[0, 60]], ['a', 'b']],
    [[[60, 120]], ['a', 'b']],
    [[[120, 200]], ['c']],
  ])
})

test('a task fetches its range in large reads, and little beyond it', async () => {
  const mebibyte = 1024 ** 2
  const asked: number[][] = []
  const read: TaskServices['read'] = async (_, { offset = 0, length = 0 }) => {
    asked.push([offset / mebibyte, length / mebibyte])
    return new Uint8Array(length)
  }
  const range = { path: '/a', etag: 'e', from: mebibyte, to: 10 * mebibyte }
  let offset = range.from
  for await (const bytes of storedReader({ read }, range).read('/a', offset))
    if ((offset += bytes.length) > range.to) break
  expect(asked.flat()).toEqual([1, 4, 5, 4, 9, 1, 10, 1 / 16])
})
