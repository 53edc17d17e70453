// What the archive holds, and what an install adds. Raise a bound only for something that users need.
import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, inject, test } from 'vitest'
import { run } from './user-folder.ts'

const allowed = [
  /^(package\.json|README\.md|README\.zh-CN\.md|CHANGELOG\.md|llms\.txt)$/,
  /^dist\/chunks\/([\w-]+\.cjs(\.map)?|licenses\.txt)$/,
  /^dist\/chunks\/src-frameworks-(langgraph|openai-agents)-[\w-]+\.mjs$/,
  /^dist\/(console|lab|wall)\/licenses\.txt$/,
  /^dist\/src\/.*(\.d\.ts|index\.d\.cts|(index|main)\.c?js|(-worker|-thread)\.js)$/,
  /^dist\/(console|lab|wall|apps\/agora\/page)\/[\w/.-]+\.(html|css|js|svg)$/,
  /^dist\/apps\/agora\/src\/(worker|load|populate|wall)\.js$/,
  /^apps\/starter\/(agents\/)?(README\.md|AGENTS\.md|chat\.html|gitignore|src\/[\w.-]+\.ts)$/,
  /^apps\/starter\/next\/(README\.md|gitignore|next\.config\.mjs|(tsconfig|vercel)\.json|src\/.+\.tsx?)$/,
  /^deploy\/(Dockerfile|\.dockerignore|compose\.yaml|systemd\/(node\.env|[\w-]+\.(service|timer))|helm\/[\w/.-]+\.(yaml|json|tpl|txt))$/,
  /^docs\/((start|guides|operations|engines|reference)\/)?[\w-]+\.(md|png)$/,
  /^docs\/examples\/[\w/-]+\.(ts|json|yml)$/,
]

const megabytes = 1_000_000
const installed = (...parts: readonly string[]) => join(inject('project'), 'node_modules', ...parts)

async function packedFiles(): Promise<string[]> {
  const listed = await run(inject('project'), 'tar', '-tf', inject('archive'))
  return listed.split('\n').map((file) => file.slice('package/'.length))
}

test('it holds only files of the expected kinds, and some of each', async () => {
  const files = await packedFiles()
  expect(files.filter((file) => !allowed.some((pattern) => pattern.test(file)))).toEqual([])
  expect(files.filter((file) => /\.test(-support)?\.d\.ts$/.test(file))).toEqual([])
  expect(allowed.filter((pattern) => !files.some((file) => pattern.test(file)))).toEqual([])
})

test('it stays within its size', async () => {
  const sizes = (await packedFiles()).map((file) => statSync(installed('althing', file)).size)
  expect(statSync(inject('archive')).size).toBeLessThan(5.6 * megabytes)
  expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(19.55 * megabytes)
})

test.each([
  ['chunks', 'hono'],
  ['console', 'preact'],
  ['console', '@preact/signals'],
  ['lab', 'preact'],
  ['lab', '@noble/hashes'],
  ['wall', 'uplot'],
])('dist/%s has the licence of %s', (folder, name) => {
  const licence = readFileSync(new URL(`../../node_modules/${name}/LICENSE`, import.meta.url), 'utf8')
  expect(readFileSync(installed('althing/dist', folder, 'licenses.txt'), 'utf8')).toContain(licence.trim())
})

test('no file names the machine that packed it', async () => {
  const naming = (await packedFiles()).filter((file) =>
    readFileSync(installed('althing', file)).includes(inject('clone')),
  )
  expect(naming).toEqual([])
})

test('an install adds only these packages', () => {
  const { packages } = JSON.parse(readFileSync(installed('.package-lock.json'), 'utf8')) as {
    packages: object
  }
  const names = Object.keys(packages).map((path) => path.slice('node_modules/'.length))
  expect(names.filter((name) => !name.startsWith('@msgpackr-extract/')).toSorted()).toEqual([
    '@bufbuild/protobuf',
    '@cfworker/json-schema',
    '@types/node',
    'abstract-level',
    'althing',
    'base64-js',
    'buffer',
    'classic-level',
    'detect-libc',
    'ieee754',
    'is-buffer',
    'level-supports',
    'level-transcoder',
    'maybe-combine-errors',
    'module-error',
    'msgpackr-extract',
    'napi-macros',
    'node-gyp-build',
    'node-gyp-build-optional-packages',
    'undici-types',
  ])
})
