import type { Command } from 'commander'
import type { Block } from '../../blocks/declaration.ts'
import { declared } from '../../blocks/declared.ts'
import { declaredOperations } from '../declared-operations.ts'
import { registerOperation, dashed } from '../../blocks/operation-command.ts'
import type { LateCommand } from '../../blocks/late-parts.ts'

const extensions: NonNullable<Block['commandGroups']> = declared('commandGroups')

/** Subcommands that connect a block to another product. The block cannot declare them, since `interop` is above it. */
const interopCommands: Readonly<Record<string, readonly (() => LateCommand)[]>> = {
  queues: [
    async () => (await import('../../interop/bullmq/cli/queue-import-command.ts')).registerQueueImportCommand,
    async () =>
      (await import('../../interop/rabbitmq/cli/queue-bridge-command.ts')).registerQueueBridgeCommand,
  ],
}

// Generates `althing BLOCK OPERATION` for the block that is called, or else for all blocks. A handwritten command
// with a block's name takes precedence.
export async function operationCommands(called: string): Promise<readonly ((program: Command) => void)[]> {
  const [calledBlock = called] = Object.entries(extensions).find(([, { alias }]) => alias === called) ?? []
  const blocks = await declaredOperations(calledBlock)
  return await Promise.all(
    blocks.map(async ([block, { about, operations }]) => {
      const extension = extensions[block]
      const loaders = [...(extension?.more ?? []), ...(interopCommands[block] ?? [])]
      const more = (await Promise.all(loaders.map((load) => load()))) as ((parent: Command) => void)[]
      return (program: Command): void => {
        const name = dashed(block)
        if (program.commands.some((command) => command.name() === name)) return
        const parent = program.command(name).description(about)
        if (extension?.isWhole !== true)
          for (const [each, operation] of Object.entries(operations))
            registerOperation(parent, each, operation)
        if (extension?.alias !== undefined) parent.alias(extension.alias)
        for (const register of more) register(parent)
      }
    }),
  )
}
