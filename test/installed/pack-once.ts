// The global setup of this suite: one checkout and one archive for all its files, which get them with `inject`.
// `ALTHING_TEST_ARCHIVE=althing-0.4.0.tgz` uses an archive that is already packed, and saves the install and the build.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import type { TestProject } from 'vitest/node'
import { level } from '../levels/level.ts'
import { packageFolder } from '../processes/support/package-folder.ts'
import { freshClone, run, userFolder } from './user-folder.ts'

declare module 'vitest' {
  interface ProvidedContext {
    /** A git repository with the sources as they are now. */
    clone: string
    /** The path of the packed package. */
    archive: string
    /** A project that has installed the archive and nothing else. Files share it: each works in a folder of its own inside. */
    project: string
  }
}

async function pack(clone: string, into: string): Promise<string> {
  const printed = await run(clone, 'npm', 'pack', '--pack-destination', into)
  return join(into, printed.split('\n').at(-1) ?? '')
}

export async function setup(project: TestProject): Promise<() => void> {
  const scratch = mkdtempSync(join(tmpdir(), 'althing-packed-'))
  const remove = () => rmSync(scratch, { recursive: true, force: true })
  try {
    // A fresh clone must install and build before it packs. CI's own checkout has just done both.
    const clone = level === 'long' ? await freshClone(join(scratch, 'clone')) : packageFolder
    const given = process.env.ALTHING_TEST_ARCHIVE
    const archive = given === undefined ? await pack(clone, scratch) : resolve(given)
    project.provide('clone', clone)
    project.provide('archive', archive)
    project.provide('project', await userFolder(join(scratch, 'project'), archive))
    return remove
  } catch (error) {
    remove()
    throw error
  }
}
