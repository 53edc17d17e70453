// What a start loads. Time depends on the machine; the files that are loaded do not.
import { readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, describe, expect, test } from 'vitest'
import { command, fixture, Child, killAllChildren } from './support/child.ts'
import { packageFolder } from './support/package-folder.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

interface Coverage {
  readonly result: readonly { readonly url: string }[]
}

/** The files of this package and of others that a process has loaded: V8 lists them for measuring coverage. */
async function filesLoadedBy(script: string, ...args: string[]): Promise<readonly string[]> {
  const folder = scratchFolder('loaded')
  const child = Child.script(script, args, { env: { NODE_V8_COVERAGE: folder } })
  expect(await child.ended, child.errors).toEqual({ code: 0, signal: null })
  const reports = readdirSync(folder).map((name) => readFileSync(join(folder, name), 'utf8'))
  const urls = reports.flatMap((text) => (JSON.parse(text) as Coverage).result.map(({ url }) => url))
  const files = urls.filter((url) => url.startsWith('file:')).map((url) => fileURLToPath(url))
  return [...new Set(files)]
    .map((file) => relative(packageFolder, file))
    .filter((file) => file !== relative(packageFolder, script))
}

const ofPackages = (files: readonly string[]): readonly string[] =>
  files.filter((file) => file.includes('node_modules'))

describe('a start loads few files, and no package', () => {
  test('of a program that opens a store in memory', async () => {
    const files = await filesLoadedBy(fixture('open-memory'))
    expect(ofPackages(files)).toEqual([])
    expect(files).toContain('dist/src/index.js')
    expect(files.length, files.join('\n')).toBeLessThanOrEqual(7)
  })

  test('of `althing get`', async () => {
    const url = `file:${scratchFolder('store')}`
    await filesLoadedBy(command, 'put', '--url', url, 'greeting', 'hello')
    const files = await filesLoadedBy(command, 'get', '--url', url, 'greeting')
    expect(ofPackages(files)).toEqual([])
    expect(files.filter((file) => file.includes('command'))).toEqual(['dist/chunks/key-commands.cjs'])
    expect(files.length, files.join('\n')).toBeLessThanOrEqual(16)
  })

  test('of `althing --version`', async () => {
    const files = await filesLoadedBy(command, '--version')
    expect(files.filter((file) => file.includes('-command-'))).toEqual([])
  })
})
