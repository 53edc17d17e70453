// The folder of a new service. It checks for conflicts, and then writes all files or none.
import { existsSync, lstatSync, readFileSync, realpathSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { makeFolder } from '../../../world/make-folder.ts'

export class ServiceFolder {
  readonly #path: string
  // The specifier of Althing, if package.json has only the dependency on this running package. `npm install
  // ./althing-VERSION.tgz` leaves such a file in an empty folder, and it can be replaced without loss.
  readonly installedFrom: string | undefined

  /** Throws `invalid-argument` if `path` or one of its parents is a file. */
  constructor(path: string, packageFolder: string) {
    let nearest = path
    while (!existsSync(nearest) && nearest !== dirname(nearest)) nearest = dirname(nearest)
    if (!statSync(nearest).isDirectory())
      throw invalidArgument('FOLDER', path, `a folder or a new name, and ${basename(nearest)} is a file`)
    this.#path = path
    this.installedFrom = onlyDependency(path, packageFolder)
  }

  /** Whether the file exists. A dangling link counts. */
  has(file: string): boolean {
    return lstatSync(join(this.#path, file), { throwIfNoEntry: false }) !== undefined
  }

  /** Throws `conflict`, and lists everything that is in the way of these files. */
  checkFree(files: readonly string[]): void {
    const taken = new Set(files.flatMap((file) => this.#inTheWayOf(file) ?? []))
    if (this.installedFrom !== undefined) taken.delete('package.json')
    if (taken.size === 0) return
    throw refusal(
      'conflict',
      `${this.#path} already has ${[...taken].join(', ')}. Nothing was written. Name a new folder: althing init my-service`,
      { files: [...taken] },
    )
  }

  /** Writes the files. If one write fails, it removes those that it has written. */
  async write(files: ReadonlyMap<string, string | Uint8Array>): Promise<void> {
    const created: string[] = []
    // package.json comes last. It may exist already, so its write cannot be undone.
    const paths = [...files.keys()].sort(
      (a, b) => Number(a === 'package.json') - Number(b === 'package.json'),
    )
    try {
      for (const file of paths) {
        const full = join(this.#path, file)
        const folder = await makeFolder(dirname(full))
        if (folder !== undefined) created.push(folder)
        const isCompleted = file === 'package.json' && this.installedFrom !== undefined
        writeFileSync(full, files.get(file) ?? '', { flag: isCompleted ? 'w' : 'wx' })
        created.push(full)
      }
    } catch (error) {
      for (const path of created) rmSync(path, { recursive: true, force: true })
      throw error
    }
  }

  /** Returns the obstacle: the file itself, a dangling link, or a file in the place of one of its folders. */
  #inTheWayOf(file: string): string | undefined {
    const parts = file.split('/')
    for (const folder of parts.map((_, i) => parts.slice(0, i).join('/') || '.')) {
      const isFolder = statSync(join(this.#path, folder), { throwIfNoEntry: false })?.isDirectory() === true
      if (!isFolder) return this.has(folder) ? folder : undefined
    }
    return this.has(file) ? file : undefined
  }
}

function onlyDependency(folder: string, packageFolder: string): string | undefined {
  try {
    if (join(realpathSync(folder), 'node_modules', 'althing') !== packageFolder) return undefined
    const packageJson = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as {
      readonly dependencies: { readonly althing: string }
    }
    const { althing } = packageJson.dependencies
    return JSON.stringify(packageJson) === JSON.stringify({ dependencies: { althing } }) ? althing : undefined
  } catch {
    // No folder, no package.json, or not the one that npm writes.
    return undefined
  }
}
