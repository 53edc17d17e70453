import { createReadStream } from 'node:fs'
import { readdir, realpath, stat } from 'node:fs/promises'
import { isAbsolute, join, relative, resolve, sep } from 'node:path'
import { pipeline } from 'node:stream'
import { createGunzip } from 'node:zlib'
import type { InputFiles } from '../workers/machine.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { expandHome } from '../../../world/home-folder.ts'
import { fileReason } from '../../../world/system-errors.ts'

const pieceBytes = 64 * 1024

/** Reads only below `folders`: whoever may submit a job must not get at every file of the workers. */
export function inputFiles(folders: readonly string[]): InputFiles {
  return {
    list: (path) => list(resolve(expandHome(path))),
    async *read(path, start) {
      const real = await realpath(path).catch(unreadable(path))
      const isBelow = (folder: string): boolean => {
        const way = relative(folder, real)
        return way.split(sep)[0] !== '..' && !isAbsolute(way)
      }
      if (!folders.some(isBelow))
        throw refusal(
          'permission-denied',
          `${path} is outside this worker's folders (${folders.join(', ')}); add its folder to \`folders\``,
        )
      yield* createReadStream(real, { start, highWaterMark: pieceBytes })
    },
    // An error ends the last stream, and so reaches its reader.
    gunzip: (pieces) => pipeline(pieces, createGunzip({ chunkSize: pieceBytes }), () => {}),
  }
}

export async function realFolders(folders: readonly string[] = ['.']): Promise<string[]> {
  if (!Array.isArray(folders)) throw invalidArgument('folders', folders, 'a list of paths')
  return await Promise.all(
    folders.map((folder: string) => realpath(expandHome(folder)).catch(unreadable(folder))),
  )
}

/** In a folder, hidden entries and links to folders are left out. */
async function list(path: string, isLink = false): ReturnType<InputFiles['list']> {
  const found = await stat(path).catch(unreadable(path))
  if (found.isFile()) return [{ path, bytes: found.size }]
  if (!found.isDirectory()) throw invalidArgument('files', path, 'a file or a folder')
  const entries = isLink ? [] : await readdir(path, { withFileTypes: true }).catch(unreadable(path))
  const shown = entries.filter(({ name }) => !name.startsWith('.')).sort((a, b) => (a.name < b.name ? -1 : 1))
  return (
    await Promise.all(shown.map((entry) => list(join(path, entry.name), entry.isSymbolicLink())))
  ).flat()
}

export function unreadable(path: string): (error: unknown) => never {
  return (error) => {
    throw refusal('not-found', `cannot read ${path}: ${fileReason(error)}`)
  }
}
