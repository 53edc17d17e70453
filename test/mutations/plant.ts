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

const copied = [
  'src',
  'test',
  'scripts',
  'docs',
  'dist/console',
  'package.json',
  'vitest.config.ts',
  'tsconfig.json',
]

/** A copy of the sources, into which mutants are planted one at a time. Reusing it keeps vitest's compiled modules. */
export class SourceCopy {
  readonly folder = scratchFolder('mutation')

  constructor() {
    for (const part of copied) cpSync(inPackage(part), join(this.folder, part), { recursive: true })
    symlinkSync(inPackage('node_modules'), join(this.folder, 'node_modules'))
  }

  /** Runs `work` while the copy has the mutant. */
  async withMutant<T>(mutation: Mutation, work: () => Promise<T>): Promise<T> {
    const file = join(this.folder, 'src', mutation.file)
    const source = readFileSync(file, 'utf8')
    writeFileSync(file, mutated(mutation, source))
    try {
      return await work()
    } finally {
      writeFileSync(file, source)
    }
  }
}
