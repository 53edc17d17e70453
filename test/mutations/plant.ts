import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { packageFolder } from '../processes/support/package-folder.ts'
import { scratchFolder } from '../processes/support/scratch-folder.ts'
import type { Mutation } from './mutation.ts'

const inPackage = (...parts: string[]): string => join(packageFolder, ...parts)

/** The source with the mistake in it. Throws when the place is not there, or more than once: the table is out of date then. */
export function mutated({ name, file, find, replace }: Mutation, source: string): string {
  const count = source.split(find).length - 1
  if (count !== 1)
    throw new Error(`${name}: ${JSON.stringify(find)} occurs ${count} times in src/${file}, not once`)
  return source.replace(find, () => replace)
}

/** A folder with a copy of the sources in which the one file has the mistake. */
export function plant(mutation: Mutation): string {
  const folder = scratchFolder('mutation')
  const parts = [
    'src',
    'test',
    'scripts',
    'apps/agora/page/client.ts',
    'package.json',
    'vitest.config.ts',
    'tsconfig.json',
  ]
  for (const part of parts) cpSync(inPackage(part), join(folder, part), { recursive: true })
  symlinkSync(inPackage('node_modules'), join(folder, 'node_modules'))
  const source = readFileSync(inPackage('src', mutation.file), 'utf8')
  writeFileSync(join(folder, 'src', mutation.file), mutated(mutation, source))
  return folder
}
