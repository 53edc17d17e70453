import { rm, stat } from 'node:fs/promises'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { inHandlerContext } from '../../../core/block/handler-context.ts'
import { errorText } from '../../../core/base/error-text.ts'
import type { Machine, MachineOptions } from '../workers/machine.ts'
import { failed, namesIn, performHere } from '../workers/perform.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { untilAborted } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { randomId } from '../../../core/block/names.ts'
import { NodeDisk } from '../../../world/disk.ts'
import { expandHome } from '../../../world/home-folder.ts'
import { NodeNetwork } from '../../../world/network.ts'
import { Executor, type ExecutorOptions } from './executor.ts'
import { executorVariable } from './executor-messages.ts'
import { ExecutorPool } from './executor-pool.ts'
import { inputFiles, realFolders, unreadable } from './input-files.ts'
import { MachineMeter } from './machine-meter.ts'
import { runAtExit } from './process-group.ts'
import { runCommand } from './run-command.ts'
import { Warden } from './warden.ts'

/** A temporary folder that is created on first use, and removed even if this process is killed. */
class ScratchDisk extends NodeDisk {
  readonly #folder: string
  #dismissGuard: (() => void) | undefined

  constructor(folder: string) {
    super(folder)
    this.#folder = folder
  }

  override makeDirectory(name: string): Promise<void> {
    this.#dismissGuard ??= runAtExit('rm -rf -- "$1"', this.#folder)
    return super.makeDirectory(name)
  }

  async close(): Promise<void> {
    await rm(this.#folder, { recursive: true, force: true }).finally(this.#dismissGuard)
  }
}

// Opens the real machine on which a worker runs its tasks. It holds no process or socket until it is used. A module's
// tasks run in a pool of processes or threads, which the `Warden` limits. An object's tasks run in this process.
export async function openNodeMachine(world: World, options: MachineOptions): Promise<Machine> {
  const { tasks = {}, isolation = 'process', scratch = tmpdir() } = options
  if (isolation !== 'process' && isolation !== 'thread')
    throw invalidArgument('isolation', isolation, "'process' or 'thread'")
  if (tasks === null) throw invalidArgument('tasks', tasks, 'the path of a module, or an object of functions')
  const [parent = ''] = await realFolders([scratch])
  const folders = await realFolders(options.folders)
  const meter = new MachineMeter(world.clock, parent, options)
  const { capacity } = meter
  const warden = new Warden(world, capacity)
  const isModule = typeof tasks === 'string' || tasks instanceof URL
  const module = isModule ? { moduleUrl: await urlOf(tasks), folders, isolation } : undefined
  const pool = module && new ExecutorPool(world, warden, module, capacity.memory)
  const local = { exports: isModule ? {} : tasks, files: inputFiles(folders) }
  const disk = new ScratchDisk(join(parent, `althing-compute-${randomId(world)}`))
  const perform = inHandlerContext(world, performHere)
  return {
    name: hostname(),
    capacity,
    functions:
      module === undefined ? namesIn(local.exports) : await namesOf(module, capacity.memory, options.signal),
    // Workers use peer keys, and never a secured cluster's certificates.
    network: new NodeNetwork(world.logger),
    disk,
    files: local.files,
    measure: () => meter.measure(warden, pool?.idleMemory ?? 0),
    run: (call, services, signal) => {
      if (call.task.args !== undefined) return runCommand(world, warden, call, signal).catch(failed)
      return (
        pool?.run(call, services, signal).catch(failed) ??
        meter.runHere(() => perform(world, local, call, services, signal))
      )
    },
    close: async () => {
      meter.close()
      await Promise.all([pool?.close(), disk.close()])
    },
  }
}

async function urlOf(given: string | URL): Promise<string> {
  // Otherwise each executor that loads the module would start another executor.
  if (process.env[executorVariable] !== undefined)
    throw refusal(
      'invalid-argument',
      'a module of tasks must not start a worker itself; put the tasks in a file of their own',
    )
  const text = String(given)
  const url = text.startsWith('file:') ? new URL(text) : pathToFileURL(expandHome(text))
  await stat(url).catch(unreadable(text))
  return url.href
}

async function namesOf(
  module: ExecutorOptions,
  memory: number,
  signal?: AbortSignal,
): Promise<readonly string[]> {
  const executor = new Executor(module, memory)
  try {
    return await untilAborted(executor.names(), signal)
  } catch (error) {
    if (signal?.aborted === true) throw error
    throw refusal(
      'invalid-argument',
      `the tasks in ${module.moduleUrl} cannot be loaded: ${errorText(error)}`,
    )
  } finally {
    await executor.kill()
  }
}
