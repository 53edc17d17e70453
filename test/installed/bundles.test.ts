// Programs in a bundle, with the commands of docs/start/installation.md. Whole bundles run in a folder that has no packages.
import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { addPackages, clientProgram, firstUses, folderWith, lockProgram, partsIn, tool } from './programs.ts'
import { DevNode, startListener } from './servers.ts'
import { run } from './user-folder.ts'

interface Bundler {
  readonly command: readonly [string, ...string[]]
  /** The flag that leaves Althing outside. */
  readonly external: string
  readonly output: string
}

const esbuild = ['esbuild', 'main.mjs', '--bundle', '--platform=node'] as const
const bundlers: Readonly<Record<string, Bundler>> = {
  'esbuild, CommonJS': {
    command: [...esbuild, '--out-extension:.js=.cjs', '--outdir=OUT'],
    external: '--external:althing',
    output: 'main.cjs',
  },
  'esbuild, ES module': {
    command: [
      ...esbuild,
      '--format=esm',
      "--banner:js=import { createRequire as requireAt } from 'node:module'; const require = requireAt(import.meta.url);",
      '--out-extension:.js=.mjs',
      '--outdir=OUT',
    ],
    external: '--external:althing',
    output: 'main.mjs',
  },
  rolldown: {
    command: [
      'rolldown',
      'main.mjs',
      '--platform=node',
      '--entryFileNames=[name].mjs',
      '--chunkFileNames=[name]-[hash].mjs',
      '--dir=OUT',
    ],
    external: '--external=althing',
    output: 'main.mjs',
  },
}

let node: DevNode
beforeAll(async () => {
  node = await DevNode.start()
})
afterAll(() => node.stop().then(removeScratchFolders))

describe.each(Object.entries(bundlers))('bundled by %s', (bundler, { command, external, output }) => {
  // CI loads outside packages from one bundle: the one that has no `require` of its own.
  const tags = bundler === 'esbuild, ES module' ? [] : ['long']

  async function bundle(folder: string, into: string, ...flags: readonly string[]): Promise<string> {
    const [program, ...args] = command
    await run(folder, tool('.bin', program), ...args.map((each) => each.replace('OUT', into)), ...flags)
    return into
  }

  const start = (folder: string, ...args: readonly string[]) =>
    promisify(execFile)(process.execPath, [output, ...args], { cwd: folder })

  test.concurrent('a lock brings no node and no simulator, is renewed without its thread, and says so', async () => {
    const folder = await bundle(folderWith({ 'main.mjs': lockProgram }), scratchFolder('bundle'))
    const code = readdirSync(folder)
      .map((file) => readFileSync(join(folder, file), 'utf8'))
      .join('\n')
    expect(partsIn(code)).toEqual(['raft', 'writeAheadLog', 'clusterClient', 'queues'])
    expect(code.length).toBeLessThan(7_500_000)
    expect(await start(folder, 'file:./data')).toEqual({ stdout: 'held\n', stderr: '' })
    const { stdout, stderr } = await start(folder, node.url, 'waiting')
    expect(stdout).toBe('held\n')
    expect(stderr).toContain('mark althing as external')
  })

  test.concurrent('with Althing external, the thread keeps the lock of a busy program', {
    tags,
  }, async () => {
    const folder = folderWith({ 'main.mjs': lockProgram })
    const into = await bundle(folder, join(folder, 'out'), external)
    expect(await start(into, node.url, 'busy')).toEqual({ stdout: 'held\n', stderr: '' })
  })

  test('the clients that are installed are in it, and reach their servers', { tags }, async () => {
    const source = folderWith({ 'main.mjs': clientProgram })
    addPackages(source, Object.keys(firstUses))
    const folder = await bundle(source, scratchFolder('bundle'))
    for (const name of [...Object.keys(firstUses), 'kafka']) {
      const { address, reached } = await startListener()
      const running = start(folder, name, address)
      onTestFinished(() => void running.child.kill())
      const ended = running.then(({ stdout }) => stdout, String)
      expect(await Promise.race([reached.then(() => 'reached'), ended]), name).toBe('reached')
      running.child.kill()
    }
  })

  test('finds a package in the node_modules beside it', { tags }, async () => {
    const program = `import { open } from 'althing'
open('memory:').then(({ world }) => world.disk.openEngine('keys', true)).then((engine) => engine.close()).then(() => console.log('opens'))`
    const folder = await bundle(folderWith({ 'main.mjs': program }), scratchFolder('bundle'))
    addPackages(folder, ['classic-level'])
    expect((await start(folder)).stdout).toBe('opens\n')
  })

  test('a client that was not installed is named', { tags }, async () => {
    const folder = await bundle(folderWith({ 'main.mjs': clientProgram }), scratchFolder('bundle'))
    const { address } = await startListener()
    expect((await start(folder, 'pg', address)).stdout).toContain('npm install pg@')
  })
})
