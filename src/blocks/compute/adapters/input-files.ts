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

/** Reads a job's input files, but only below `folders`: a submitter must not reach every file on the workers. */
export function inputFiles(folders: readonly string[]): InputFiles {
  return {
    list: (path) => list(resolve(expandHome(path))),
    async *read(path, start) {
      const real = await realpath(path).catch(unreadable(path))
      const isBelow = (folder: string): boolean => {
        const relativePath = relative(folder, real)
        return relativePath.split(sep)[0] !== '..' && !isAbsolute(relativePath)
      }
      if (!folders.some(isBelow))
        throw refusal(
          'permission-denied',
          `${path} is outside this worker's folders (${folders.join(', ')}); add its folder to \`folders\``,
        )
      yield* createReadStream(real, { start, highWaterMark: pieceBytes })
    },
    // `pipeline` destroys the last stream with any error, so the reader sees it and the callback need not.
    gunzip: (pieces) => pipeline(pieces, createGunzip({ chunkSize: pieceBytes }), () => {}),
  }
}

export async function realFolders(folders: readonly string[] = ['.']): Promise<string[]> {
  if (!Array.isArray(folders)) throw invalidArgument('folders', folders, 'a list of paths')
  return await Promise.all(
    folders.map((folder: string) => realpath(expandHome(folder)).catch(unreadable(folder))),
  )
}

/** Lists a file, or a folder recursively. Skips hidden entries and links to folders. */
async function list(path: string, isLink = false): ReturnType<InputFiles['list']> {
  const stats = await stat(path).catch(unreadable(path))
  if (stats.isFile()) return [{ path, bytes: stats.size }]
  if (!stats.isDirectory()) throw invalidArgument('files', path, 'a file or a folder')
  const entries = isLink ? [] : await readdir(path, { withFileTypes: true }).catch(unreadable(path))
  const visible = entries
    .filter(({ name }) => !name.startsWith('.'))
    .sort((a, b) => (a.name < b.name ? -1 : 1))
  const lists = visible.map((entry) => list(join(path, entry.name), entry.isSymbolicLink()))
  return (await Promise.all(lists)).flat()
}

export function unreadable(path: string): (error: unknown) => never {
  return (error) => {
    throw refusal('not-found', `cannot read ${path}: ${fileReason(error)}`)
  }
}
