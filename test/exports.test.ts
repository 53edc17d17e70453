import { describe, expect, test } from 'vitest'
import { entryPoints, exportsTable } from '../scripts/entry-points.mjs'
import { filesBelow, readText } from './architecture/source-tree.ts'

describe('the exports of the package', () => {
  test('every index has one import path, and every import path an index', () => {
    const indexes = filesBelow('src').filter((file) => file.endsWith('/index.ts'))
    expect(entryPoints.map(({ folder }) => `${folder}/index.ts`).toSorted()).toEqual(indexes.toSorted())
  })

  test('package.json has the table that `npm run fix` writes, with its conditions in order', () => {
    const { exports } = JSON.parse(readText('package.json'))
    expect(JSON.stringify(exports, null, 2)).toBe(JSON.stringify(exportsTable(), null, 2))
  })
})
