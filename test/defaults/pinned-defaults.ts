import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { expect } from 'vitest'
import { root } from '../architecture/source-tree.ts'
import { notFound } from './distant-defaults.ts'

const advice =
  'A changed default needs its step in the changelog. Then, or for a new option, copy its line from .cache/defaults.txt to test/defaults/defaults.txt'

/** Not a snapshot, which `vitest --update` would rewrite. */
export function expectPinnedDefaults(found: readonly string[]): void {
  mkdirSync(path.join(root, '.cache'), { recursive: true })
  writeFileSync(path.join(root, '.cache/defaults.txt'), `${found.join('\n')}\n`)
  const pinned = readFileSync(path.join(root, 'test/defaults/defaults.txt'), 'utf8').trimEnd().split(/\r?\n/)
  const lost = found.filter((line) => line.includes(notFound))
  expect(lost, 'Update test/defaults/distant-defaults.ts').toEqual([])
  const added = found.filter((line) => !pinned.includes(line))
  expect(added, advice).toEqual(pinned.filter((line) => !found.includes(line)))
}
