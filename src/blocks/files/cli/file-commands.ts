import type { Command } from 'commander'
import { textLines } from '../../../core/base/text-lines.ts'
import { invalidArgument, isAlthingError, refusal, ifError } from '../../../core/contracts/errors.ts'
import type { OperationContext } from '../../../core/block/operation.ts'
import { operations } from '../file-operations.ts'
import type { FileService } from '../file-service.ts'
import { adoptBlobs, existingEntry, withFiles } from '../operating/file-context.ts'
import { formatCheck, formatStorage, formatUsage } from '../operating/format-files.ts'
import { type ContextOptions, withContext } from '../../command-context.ts'
import { addCommand } from '../../../cli/command-form.ts'
import { print } from '../../../cli/output.ts'
import { withSlowProgress } from '../../../cli/progress.ts'
import { registerCatCommand } from './cat-command.ts'
import { registerCopyCommand } from './copy-command.ts'
import { registerListCommand } from './list-command.ts'
import { pathBelow, storePath } from './store-place.ts'
import { registerOperation } from '../../operation-command.ts'

/** Registers the `althing fs` commands, named like their counterparts in a shell. */
export function registerFileCommands(parent: Command): void {
  registerListCommand(parent)
  registerCopyCommand(parent)
  registerCatCommand(parent)
  registerChanges(parent)
  registerReports(parent)
  for (const name of ['stat', 'quota', 'collect', 'scrub', 'configure'] as const)
    registerOperation(parent, name, operations[name]).registeredArguments[0]?.argParser(storePath)
  addCommand(parent, 'adopt', {
    about: 'after a restore, let this store collect garbage in its blob storage, and no other copy',
    takes: {},
    run: (options) =>
      withContext(options, async (context) => {
        await adoptBlobs(context)
        await print(options.json, { adopted: true }, 'the blobs now belong to this store\n')
      }),
  })
  for (const command of parent.commands)
    command.option(
      '--blobs <url>',
      "blob storage for file contents, such as s3://BUCKET/PREFIX (or $ALTHING_BLOBS_URL; default: the store's own)",
    )
}

function registerChanges(parent: Command): void {
  addCommand(parent, 'mkdir', {
    about: 'create directories',
    takes: {
      '<paths...>': 'directories to create, such as /reports',
      '-p, --parents': 'create missing parent directories, and accept an existing directory',
    },
    run: ({ rest, parents, ...options }) =>
      changeEach(rest, options, async (files, path) => {
        await files.mkdir(path, { parents })
        return [{ path }, `made ${path}`]
      }),
  })
  addCommand(parent, 'mv', {
    about: 'move or rename files and directories, each atomically',
    takes: {
      '<paths...>': 'the sources, then the new path or a directory',
      '--replace': 'overwrite an existing file at the target path',
    },
    run: async ({ rest, replace, ...options }) => {
      const [sources, typed = ''] = [rest.slice(0, -1), rest.at(-1)]
      if (sources.length === 0) throw invalidArgument('paths', typed, 'a source and a target')
      const target = storePath(typed)
      await changeEach(sources, options, async (files, from) => {
        const isInto =
          sources.length > 1 || typed.endsWith('/') || (await files.stat(target))?.kind === 'directory'
        const to = isInto ? pathBelow(target, from.slice(from.lastIndexOf('/') + 1)) : target
        await files.rename(from, to, { replace })
        return [{ from, to }, `moved ${from} to ${to}`]
      })
    },
  })
  addCommand(parent, 'rm', {
    about: 'remove files and directories, each atomically',
    takes: {
      '<paths...>': 'files or directories to remove',
      '-r, --recursive': 'remove directories together with their contents',
      '-f, --force': 'ignore paths that do not exist',
    },
    more: '\nSpace is reclaimed later, so that reads in flight can finish. See althing fs collect.',
    run: ({ rest, recursive, force = false, ...options }) =>
      changeEach(rest, options, async (files, path) => {
        if (!force) await existingEntry(files, path)
        const removed = await files.remove(path, { recursive }).catch(rewordForCli)
        return [{ path, removed }, removed ? `removed ${path}` : `there was no ${path}`]
      }),
  })
}

/** Validates all paths, then changes each. Stops at the first failure, and prints what was done until then. */
async function changeEach(
  typed: readonly string[],
  options: ContextOptions,
  change: (files: FileService, path: string) => Promise<readonly [json: object, line: string]>,
): Promise<void> {
  const paths = typed.map(storePath)
  const results: object[] = []
  const lines: string[] = []
  try {
    await withContext(options, (context) =>
      withFiles(context, async (files) => {
        for (const path of paths) {
          const [result, line] = await change(files, path)
          results.push(result)
          lines.push(line)
        }
      }),
    )
  } finally {
    if (results.length > 0) await print(options.json, results, textLines(lines))
  }
}

function rewordForCli(error: unknown): never {
  if (!isAlthingError(error, 'conflict') || error.details?.['reason'] !== 'not-empty') throw error
  throw refusal('conflict', error.message.replace(/recursive: true$/, '-r'), error.details)
}

function registerReports(parent: Command): void {
  const directory = { '[path]': ['path of the directory', '/'] } as const
  addCommand(parent, 'df', {
    onlyReads: true,
    about: "show a directory's usage, each node's free space, and pending repairs",
    takes: directory,
    run: async ({ path: typed, ...options }) => {
      const path = storePath(typed)
      await withContext(options, async (context) => {
        const storage = await storageAt(context)
        const usage = await withSlowProgress(context.world.timers, 'Counting', options.json !== true, () =>
          operations.usage.run(context, { path, limit: undefined }, {}),
        )
        await print(options.json, { usage, ...storage }, formatUsage(path, usage) + formatStorage(storage))
      })
    },
  })
  addCommand(parent, 'fsck', {
    onlyReads: true,
    about: 'check the file system and list damaged files; exits with 1 if there are any',
    more: '\nIf your applications use separate blob storage, pass it with --blobs. Otherwise every file appears lost.',
    takes: {
      ...directory,
      '--deep': 'verify all file contents; by default only the last byte of each block is read',
    },
    run: async ({ path: typed, deep = false, ...options }) => {
      const path = storePath(typed)
      await withContext(options, async (context) => {
        const check = await withSlowProgress(context.world.timers, 'Checking', options.json !== true, () =>
          operations.check.run(context, { path, deep }, {}),
        )
        const cluster = (await storageAt(context))?.cluster
        await print(options.json, { ...check, cluster }, formatCheck(check, cluster))
        if (check.problems.length > 0) process.exitCode = 1
      })
    },
  })
}

/** The status of blob storage, or `undefined` if the caller is not an operator. */
function storageAt(context: OperationContext) {
  return operations.storage.run(context, {}, {}).catch(ifError('permission-denied'))
}
