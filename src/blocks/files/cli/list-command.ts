import type { Command } from 'commander'
import { formatTime } from '../../../core/base/format-time.ts'
import { textLines } from '../../../core/base/text-lines.ts'
import { visibleJson } from '../../../core/base/visible-text.ts'
import { formatBytes } from '../../../core/contracts/byte-size.ts'
import type { FileService } from '../file-service.ts'
import type { EntryInfo } from '../file-types.ts'
import { existingEntry, withFiles } from '../operating/file-context.ts'
import { withContext } from '../../command-context.ts'
import { addCommand } from '../../../cli/command-form.ts'
import { write } from '../../../cli/output.ts'
import { storePath } from './store-place.ts'

/** Registers `althing fs ls`. It prints page by page, so a directory may have any size. */
export function registerListCommand(parent: Command): void {
  addCommand(parent, 'ls', {
    onlyReads: true,
    about: 'list the contents of a directory',
    takes: { '[path]': ['directory or file to list', '/'], '-r, --recursive': 'list subdirectories too' },
    run: async ({ path: typed, recursive = false, ...options }) => {
      const path = storePath(typed)
      await withContext(options, (context) =>
        withFiles(context, async (files) => {
          const entry = await existingEntry(files, path)
          const pages = entry.kind === 'file' ? [[entry]] : pagesBelow(files, path, recursive)
          // With --json, the pages are joined into one array: each is printed without its own brackets.
          let separator = '['
          for await (const page of pages) {
            if (page.length === 0) continue
            if (options.json === true) await write(separator + visibleJson(JSON.stringify(page).slice(1, -1)))
            else await write(textLines(page.map((each) => lineOf(each, recursive ? each.path : each.name))))
            separator = ','
          }
          if (options.json === true) await write(separator === '[' ? '[]\n' : ']\n')
        }),
      )
    },
  }).alias('list')
}

async function* pagesBelow(
  files: FileService,
  path: string,
  isRecursive: boolean,
): AsyncGenerator<readonly EntryInfo[]> {
  let after: string | undefined
  do {
    const { entries, next } = await files.list(path, { after })
    yield entries
    if (isRecursive)
      for (const entry of entries) if (entry.kind === 'directory') yield* pagesBelow(files, entry.path, true)
    after = next
  } while (after !== undefined)
}

function lineOf(entry: EntryInfo, name: string): string {
  return entry.kind === 'file'
    ? `${formatTime(entry.modifiedMs)}  ${formatBytes(entry.size).padStart(10)}  ${name}`
    : `${formatTime(entry.createdMs)}  ${'-'.padStart(10)}  ${name}/`
}
