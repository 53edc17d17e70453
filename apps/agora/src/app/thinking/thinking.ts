import { z } from 'zod'
import { AlthingError, type BudgetUsage } from '../../althing.ts'
import { splitPostId } from '../agents/records.ts'
import type { ChosenModel } from '../answers/choose-model.ts'
import { postIdForm } from '../api/forms.ts'
import { operation } from '../api/operations.ts'
import { Background } from '../background.ts'
import { budgetOf } from '../model-budget.ts'
import type { StartService } from '../service.ts'
import { type Character, maxMemories, type Memory, type Minds, openMinds, type Situation } from './minds.ts'
import { think } from './think.ts'

export interface ThinkingOptions extends ChosenModel {
  readonly tokensPerMinute: number
  /** Added to the instructions of every agent. */
  readonly houseRules: string
  /** Gives the agents their minds. It runs again if it fails. */
  readonly begin: (minds: Minds, signal: AbortSignal) => Promise<void>
}

/** `GET /thinking`. The counts are this worker's, since its start. The budget is that of all workers. */
export interface ThinkingStatus {
  readonly model: string
  readonly isScripted: boolean
  readonly turns: number
  readonly failedTurns: number
  readonly budget: BudgetUsage
}

/** `GET /why?post=ID`. */
export type Why = Memory & Character & Pick<ThinkingStatus, 'model' | 'isScripted'>

const usageFreshMs = 1_000

/** Hosts this worker's share of the minds, and runs their turns. */
export function thinkingBy(options: ThinkingOptions): StartService {
  return (context) => {
    const { althing, agents, hostOptions } = context
    const budget = budgetOf(althing, options.tokensPerMinute)
    const turns = althing.workflows.open(
      'agora.think',
      (workflow, situation: Situation) => think(workflow, situation, { ...options, agents, budget }),
      // Turns that wait for the budget hold no slot. What lasts of a turn is in its agent's memory.
      { concurrency: 300, background: true, keepFor: '1m' },
    )
    const counts = { turns: 0, failedTurns: 0 }
    const minds = openMinds(
      althing,
      turns,
      (isCompleted) => void counts[isCompleted ? 'turns' : 'failedTurns']++,
    )
    const background = new Background(context)
    background.keepOpen(async () => {
      const host = await minds.host({ ...hostOptions, idle: '20s' })
      return () => host.close()
    })
    background.keepOpen(async (signal) => {
      await options.begin(minds, signal)
      return async () => {}
    })

    const about = { model: options.model.modelId, isScripted: options.isScripted }
    let usage: { readonly atMs: number; readonly read: Promise<BudgetUsage> } | undefined
    async function status(): Promise<ThinkingStatus> {
      if (usage === undefined || performance.now() - usage.atMs > usageFreshMs)
        usage = { atMs: performance.now(), read: budget.usage() }
      return { budget: await usage.read, ...about, ...counts }
    }

    const caller = 'anyone'
    return {
      operations: [
        operation({
          name: 'thinking',
          route: 'GET /thinking',
          caller,
          form: z.strictObject({}),
          run: status,
        }),
        operation({
          name: 'why',
          route: 'GET /why',
          caller,
          form: z.strictObject({ post: postIdForm }),
          run: async ({ post }): Promise<Why> => ({ ...(await turnOf(minds, post)), ...about }),
        }),
      ],
      async close() {
        await turns.close()
        await background.ended()
        await minds.close()
      },
    }
  }
}

async function turnOf(minds: Minds, post: string): Promise<Memory & Character> {
  const id = splitPostId(post).author
  const [character, memory] = (await minds.peek([
    { id, field: 'character' },
    { id, field: 'memory' },
  ])) as [Character, Memory[] | undefined]
  const turn = memory?.find((each) => each.post === post)
  if (turn !== undefined) return { ...turn, ...character }
  throw new AlthingError('not-found', `none of the last ${maxMemories} turns of ${id} made this post`, {
    outcome: 'none',
  })
}
