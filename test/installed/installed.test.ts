// The package as its users get it: from an archive and from a git address, both made of sources alone.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, inject, test } from 'vitest'
import { packageFolder } from '../processes/support/package-folder.ts'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { RunningCluster, run, userFolder } from './user-folder.ts'

let scratch: string

beforeAll(() => {
  scratch = scratchFolder('installed')
})
afterAll(removeScratchFolders)

async function keepsAValue(folder: string): Promise<void> {
  const cluster = await RunningCluster.start(folder)
  try {
    await run(folder, 'npx', 'althing', 'put', 'greeting', 'hello')
    expect(await run(folder, 'npx', 'althing', 'get', 'greeting')).toBe('hello')
  } finally {
    await cluster.stop()
  }
}

test('installed from a git address, it runs a cluster', async () => {
  await keepsAValue(await userFolder(join(scratch, 'from-git'), `git+file://${inject('clone')}`))
})

describe('packed in a fresh clone', () => {
  let folder: string
  let files: readonly string[]

  beforeAll(async () => {
    const archive = inject('archive')
    files = (await run(scratch, 'tar', '-tf', archive)).split('\n')
    folder = await userFolder(join(scratch, 'from-archive'), archive)
  })

  test('it runs a cluster', async () => {
    await keepsAValue(folder)
  })

  test('it holds no tests, benches or source maps', () => {
    expect(files.length).toBeGreaterThan(0)
    expect(
      files.filter((file) =>
        /\.(map|tsbuildinfo)$|\.test|package\/(dist\/)?(test|bench|node_modules)\//.test(file),
      ),
    ).toEqual([])
  })

  /** One program that imports every entry point, and uses the main one. */
  function writeProgram(): void {
    const { exports } = JSON.parse(readFileSync(join(packageFolder, 'package.json'), 'utf8')) as {
      readonly exports: Readonly<Record<string, unknown>>
    }
    const entries = Object.keys(exports).filter((each) => each !== './package.json')
    const imports = entries.map((each, i) => `import * as entry${i} from 'althing${each.slice(1)}'`)
    const program = `${imports.join('\n')}
export const entries = [${entries.map((_, i) => `entry${i}`).join(', ')}]
export async function revisionOf(url: string): Promise<number> {
  const althing = await entry0.open(url)
  const lock = await althing.locks.acquire('report', { ttl: '10s' })
  const revision = await althing.store.put('greeting', 'hello')
  await lock.release()
  await althing.close()
  return revision
}
// @ts-expect-error A key is a string.
export const refused = async (althing: entry0.Althing) => await althing.store.get(7)
`
    writeFileSync(join(folder, 'program.ts'), program)
  }

  test.each([
    ['5.9', 'typescript-5', 'nodenext', ['--module', 'nodenext']],
    ['5.9', 'typescript-5', 'bundler', ['--module', 'preserve', '--moduleResolution', 'bundler']],
    ['7', 'typescript', 'nodenext', ['--module', 'nodenext']],
    ['7', 'typescript', 'bundler', ['--module', 'preserve', '--moduleResolution', 'bundler']],
  ])(
    'a program compiles against it with TypeScript %s (%s) and resolution %s',
    async (_version, compiler, _resolution, flags) => {
      writeProgram()
      const tsc = join(packageFolder, 'node_modules', compiler, 'bin', 'tsc')
      await run(folder, process.execPath, tsc, '--strict', '--noEmit', ...flags, 'program.ts').catch(
        ({ stdout }) => {
          throw new Error(`It does not compile:\n${stdout}`)
        },
      )
    },
  )
})
