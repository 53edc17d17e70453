// What a program loads of the installed package, and of the optional clients.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, expect, inject, test } from 'vitest'
import { DevNode, startListener } from './servers.ts'
import {
  addPackages,
  clientProgram,
  entryPoints,
  firstUses,
  folderWith,
  lockProgram,
  manifest,
  parts,
  partsIn,
} from './programs.ts'
import { run } from './user-folder.ts'

/** `node --import ./record.mjs` notes the URL of each module that is imported or required, also by threads. */
const recorder = {
  'record.mjs': `import { appendFileSync } from 'node:fs'
import { Module, register } from 'node:module'
import { pathToFileURL } from 'node:url'
register('./hooks.mjs', import.meta.url)
const compile = Module.prototype._compile
Module.prototype._compile = function (code, file, ...rest) {
  appendFileSync('loaded.txt', pathToFileURL(file) + '\\n')
  return compile.call(this, code, file, ...rest)
}
`,
  'hooks.mjs': `import { appendFileSync } from 'node:fs'
export function load(url, context, next) {
  if (url.startsWith('file:')) appendFileSync('loaded.txt', url + '\\n')
  return next(url, context)
}
`,
}

async function loadedBy(folder: string, ...args: readonly string[]): Promise<string[]> {
  await run(folder, process.execPath, '--import', './record.mjs', ...args)
  const urls = readFileSync(join(folder, 'loaded.txt'), 'utf8').trim().split('\n')
  return [...new Set(urls)].map((url) => fileURLToPath(url))
}

const codeOf = (files: readonly string[]) => files.map((file) => readFileSync(file, 'utf8')).join('\n')

describe('a program that only takes a lock', () => {
  let node: DevNode
  beforeAll(async () => {
    node = await DevNode.start()
  })
  afterAll(() => node.stop())

  async function codeOfLock(url: string): Promise<string> {
    return codeOf(await loadedBy(folderWith({ ...recorder, 'lock.mjs': lockProgram }), 'lock.mjs', url))
  }

  test('on a cluster loads the client, and nothing of a node', async () => {
    const code = await codeOfLock(node.url)
    expect(partsIn(code)).toEqual(['clusterClient'])
    expect(code.length).toBeLessThan(1_000_000)
  })

  test('in its own process loads raft for a group of one, and nothing of a cluster', async () => {
    const code = await codeOfLock('memory:')
    expect(partsIn(code)).toEqual(['raft', 'writeAheadLog'])
    expect(code.length).toBeLessThan(1_000_000)
  })
})

describe('optional clients', () => {
  const ofFrameworks = /^(@nestjs\/|express|fastify$|hono$)/

  test('each has a first use below', () => {
    const clients = Object.keys(manifest.peerDependencies).filter((name) => !ofFrameworks.test(name))
    expect(Object.keys(firstUses)).toEqual(clients)
  })

  test('importing every entry point loads none, though all are installed', async () => {
    const imports = entryPoints.filter((each) => each !== 'althing/nest').map((each) => `import '${each}'`)
    const folder = folderWith({ ...recorder, 'all.mjs': imports.join('\n') })
    addPackages(folder, Object.keys(manifest.peerDependencies))
    const loaded = await loadedBy(folder, 'all.mjs')
    expect(loaded.length).toBeGreaterThan(entryPoints.length)
    expect(
      loaded.filter(
        (file) =>
          !/node_modules\/(althing|@bufbuild|msgpackr-extract|node-gyp-build-optional-packages|detect-libc)\/|all\.mjs$/.test(
            file,
          ),
      ),
    ).toEqual([])
  })

  test.each(Object.keys(firstUses))('without %s, its first use says what to install', async (name) => {
    const folder = folderWith({ 'use.mjs': clientProgram })
    addPackages(
      folder,
      Object.keys(firstUses).filter((each) => each !== name),
    )
    const { address } = await startListener()
    expect(await run(folder, process.execPath, 'use.mjs', name, address)).toMatch(
      new RegExp(`^not-found: .* npm install (\\S+ )?${name}@\\d`),
    )
  })
})

test('the parts that these tests look for are in the package', () => {
  const chunks = join(inject('project'), 'node_modules/althing/dist/chunks')
  expect(partsIn(codeOf(readdirSync(chunks).map((file) => join(chunks, file))))).toEqual(Object.keys(parts))
})

test('with source maps, a stack trace names the source file and line of each frame', async () => {
  const program = `import { open } from 'althing'
await open('memory:', { compatibility: 'old' }).catch((error) => console.log(error.stack))`
  const folder = folderWith({ 'fail.mjs': program })
  const stack = await run(folder, process.execPath, '--enable-source-maps', 'fail.mjs')
  const lines = [...stack.matchAll(/althing\/(src\/\S+\.ts):(\d+)/g)].map(
    ([, file, line]) =>
      readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8').split('\n')[Number(line) - 1],
  )
  expect(lines.join('\n')).toMatch(/throw invalidArgument\(\n.*refuseOlderSetting\(/)
  expect(stack).not.toContain('chunks')
})

test('no entry point imports the optional native decoder', () => {
  const folder = join(inject('project'), 'node_modules/althing/dist/src')
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((file) =>
    file.endsWith('.js'),
  )
  expect(codeOf(files.map((file) => join(folder, file)))).not.toContain("import 'msgpackr-extract'")
})

// Jest's default loader can do neither.
test('no entry point requires an ES module, and no chunk calls import() for a package', async () => {
  // NestJS 12 consists of ES modules itself.
  const paths = entryPoints.filter((each) => each !== 'althing/nest')
  const folder = folderWith({ 'all.cjs': paths.map((each) => `require('${each}')`).join('\n') })
  await run(folder, process.execPath, '--no-experimental-require-module', 'all.cjs')
  const chunks = join(inject('project'), 'node_modules/althing/dist/chunks')
  const code = codeOf(readdirSync(chunks).map((file) => join(chunks, file)))
  expect(code.match(/\bimport\("[^"]+"\)/g)).toBeNull()
})
