import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { packageNameOf } from './service-files.ts'
import { ServiceFolder } from './service-folder.ts'

const files = ['package.json', 'README.md', 'src/main.ts']
const byNpm = { dependencies: { althing: 'file:althing-0.1.0.tgz' } }
let path: string

beforeEach(() => {
  path = realpathSync(mkdtempSync(join(tmpdir(), 'althing-init-')))
})
afterEach(() => rmSync(path, { recursive: true }))

const folder = (packageFolder = join(path, 'node_modules', 'althing')) =>
  new ServiceFolder(path, packageFolder)

test('other files are not in the way', () => {
  mkdirSync(join(path, 'src'))
  for (const file of ['LICENSE', 'src/other.ts']) writeFileSync(join(path, file), 'mine')
  expect(() => folder().checkFree(files)).not.toThrow()
})

test('a refusal names all that is in the way: files, dead links, and a file in the place of a folder', () => {
  writeFileSync(join(path, 'package.json'), '{')
  symlinkSync('nowhere', join(path, 'README.md'))
  writeFileSync(join(path, 'src'), '')
  expect(() => folder().checkFree(files)).toThrow(
    'already has package.json, README.md, src. Nothing was written',
  )
  expect(() => folder().checkFree(['src/app/api/route.ts'])).toThrow('already has src.')
})

test('a file is no folder for a service', () => {
  writeFileSync(join(path, 'shop'), '')
  for (const name of ['shop', 'shop/api'])
    expect(() => new ServiceFolder(join(path, name), path)).toThrow('shop is a file')
})

test('the package.json that npm wrote for this package alone may be completed', () => {
  writeFileSync(join(path, 'package.json'), JSON.stringify(byNpm, null, 2))
  expect(folder().installedFrom).toBe(byNpm.dependencies.althing)
  expect(() => folder().checkFree(files)).not.toThrow()
  expect(() => folder('/another/althing').checkFree(files)).toThrow('already has package.json')
})

test.each([
  { ...byNpm, name: 'mine' },
  { dependencies: { ...byNpm.dependencies, pg: '8' } },
  { dependencies: {} },
])('a package.json of the user stays: %j', (content) => {
  writeFileSync(join(path, 'package.json'), JSON.stringify(content))
  expect(() => folder().checkFree(files)).toThrow('already has package.json')
})

test('a file that appears after the check is kept, and the others are taken back', async () => {
  writeFileSync(join(path, 'README.md'), 'mine')
  const contents = new Map(files.toReversed().map((file) => [file, 'ours']))
  await expect(folder().write(contents)).rejects.toThrow('EEXIST')
  expect(readdirSync(path)).toEqual(['README.md'])
  expect(readFileSync(join(path, 'README.md'), 'utf8')).toBe('mine')
})

test.each([
  ['My Shop', 'my-shop'],
  ['.Crème_brûlée!', 'creme-brulee'],
  ['商店', 'service'],
  ['Althing', 'service'],
  ['x'.repeat(255), 'x'.repeat(200)],
])('the folder %s holds the package %s', (folderName, name) => {
  expect(packageNameOf(folderName)).toBe(name)
})
