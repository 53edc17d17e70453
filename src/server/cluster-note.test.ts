import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { lockDirectory } from '../world/folder-lock.ts'
import { readNote, runningPlaces, writeNote } from './cluster-note.ts'

const folder = mkdtempSync(join(tmpdir(), 'althing-note-'))
afterAll(() => rmSync(folder, { recursive: true }))

test('of the nodes in a note those run whose folder is locked', async () => {
  expect(await runningPlaces(folder)).toEqual([])
  const places = [
    { id: 1, address: '127.0.0.1:1' },
    { id: 2, address: '127.0.0.1:2' },
    { id: 3, address: '127.0.0.1:3', folder: '.' },
  ]
  writeNote(folder, places)
  for (const store of ['node-1/store', 'store']) mkdirSync(join(folder, store), { recursive: true })
  expect(await runningPlaces(folder)).toEqual([])
  const first = await lockDirectory(join(folder, 'node-1/store'))
  const third = await lockDirectory(join(folder, 'store'))
  expect(await runningPlaces(folder)).toEqual([places[0], places[2]])
  await first.release()
  expect(await runningPlaces(folder)).toEqual([places[2]])
  await third.release()
})

test('a note that is none is refused by name', () => {
  writeFileSync(join(folder, 'cluster.json'), '[{"id":1}]')
  expect(() => readNote(folder)).toThrow(expect.objectContaining({ code: 'corrupt' }))
})
