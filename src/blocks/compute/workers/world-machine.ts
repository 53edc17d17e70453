import { inHandlerContext } from '../../../core/block/handler-context.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'
import { noResources, type Resources, resourcesFrom } from '../resources.ts'
import type { InputFiles, Machine, MachineOptions } from './machine.ts'
import { failed, namesIn, performHere } from './perform.ts'

const size: Resources = { cpu: 4_000, memory: 8 * 1024 ** 3, disk: 100 * 1024 ** 3, network: 125_000_000 }

/** A machine built only on a `World`, for the simulator. It starts no processes and measures no resource use. */
export function worldMachine(world: World, options: MachineOptions): Machine {
  const { tasks: exports = {} } = options
  if (typeof exports === 'string' || exports instanceof URL)
    throw invalidArgument(
      'tasks',
      exports,
      'an object of functions in the simulator: import the module and pass that',
    )
  const capacity = resourcesFrom(options, size)
  const { disk, network, isSimulated } = world
  const files: InputFiles = {
    list: async (path) => [{ path, bytes: (await disk.read(path)).length }],
    async *read(path, offset) {
      yield (await disk.read(path)).subarray(offset)
    },
  }
  const perform = inHandlerContext(world, performHere)
  return {
    name: 'worker',
    capacity,
    functions: namesIn(exports),
    network,
    disk,
    files,
    measure: () => ({ use: noResources, available: capacity, loopDelayMs: 0, heap: 0, tasks: {} }),
    run: async (call, services, signal) =>
      call.task.args === undefined
        ? await perform(world, { exports, files, isSimulated }, call, services, signal)
        : failed('programs cannot be started in the simulator'),
    close: async () => {},
  }
}
