// The data folder of a new PostgreSQL server.
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, realpathSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { packageFolder } from '../../processes/support/package-folder.ts'
import type { RunAs } from './server-process.ts'

export type MakeData = (data: string, binaries: string, as: RunAs) => void

export const initdbFlags = ['-U', 'postgres', '-A', 'trust', '-E', 'UTF8', '--locale=C.UTF-8', '--no-sync']

export function madeBy(program: string, ...args: readonly string[]): MakeData {
  return (data, binaries, as) => {
    execFileSync(path.join(binaries, program), ['-D', data, ...args], { ...as, stdio: 'pipe' })
  }
}

/** Copies an earlier result of `initdb`, which takes a tenth of the processor time of a new one. */
export const copyTemplate: MakeData = (data, given, as) => {
  const binaries = given || folderOfInitdb()
  const version = execFileSync(path.join(binaries, 'initdb'), ['--version'], { ...as, encoding: 'utf8' })
  const name = `${version.replaceAll(/\W+/g, '-')}${as.uid ?? process.getuid?.()}`
  const template = path.join(packageFolder, '.cache', 'postgres-templates', name)
  if (!existsSync(template) || !existsSync(path.join(binaries, 'pg_resetwal'))) {
    madeBy('initdb', ...initdbFlags)(data, binaries, as)
    if (!existsSync(template)) saveTemplate(data, template)
    return
  }
  execFileSync('cp', ['-Rp', template, data])
  // Althing tells servers apart by their system identifier, the first field of this file. `pg_resetwal` repairs the
  // file's checksum, and starts a log with the new identifier.
  const control = path.join(data, 'global', 'pg_control')
  writeFileSync(control, Buffer.concat([randomBytes(4), readFileSync(control).subarray(4)]))
  madeBy('pg_resetwal', '--force')(data, binaries, as)
}

/** PATH may link to only a few of PostgreSQL's programs. */
function folderOfInitdb(): string {
  return path.dirname(realpathSync(execFileSync('which', ['initdb'], { encoding: 'utf8' }).trim()))
}

function saveTemplate(data: string, template: string): void {
  const draft = `${template}.${process.pid}`
  mkdirSync(path.dirname(template), { recursive: true })
  execFileSync('cp', ['-Rp', data, draft])
  try {
    renameSync(draft, template)
  } catch (error) {
    // Another test may have saved it meanwhile.
    if (!existsSync(template)) throw error
    rmSync(draft, { recursive: true })
  }
}
