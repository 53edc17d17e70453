import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import { guaranteesIn, guaranteesPage, guaranteeTables } from './architecture/guarantee-tables.ts'
import { readText, root } from './architecture/source-tree.ts'

const guarantees = guaranteeTables().flatMap(({ page, table }) => guaranteesIn(page, table))

test('no page states a guarantee twice', () => {
  const seen = guarantees.map(({ page, guarantee }) => `${page}: ${guarantee}`)
  expect(seen.filter((each, at) => seen.indexOf(each) !== at)).toEqual([])
})

test('docs/guarantees.md has the guarantees of all pages (npm run fix writes it)', () => {
  if (process.env['ALTHING_WRITE_PAGES'] === '1')
    writeFileSync(path.join(root, 'docs/guarantees.md'), guaranteesPage())
  expect(readText('docs/guarantees.md')).toBe(guaranteesPage())
})
