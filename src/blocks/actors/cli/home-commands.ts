// The commands `add-home`, `drain-home` and `adopt-homes`. A home is one of the stores that hold a type's actors.
import type { Command } from 'commander'
import { answerOf, withContext } from '../../command-context.ts'
import { print } from '../../../cli/output.ts'
import { withLongProgress } from '../../../cli/progress.ts'
import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import { LeaseKeeper } from '../../../core/leases/lease-keeper.ts'
import { readLayout } from '../actor-listing.ts'
import { operations } from '../actor-operations.ts'
import type { ActorMoveProgress } from '../actor-types.ts'
import { checkedHomeName, mainHome } from '../homes/home-map.ts'
import { connectHome } from '../homes/locator.ts'
import { type HomesRequest, setHomes } from '../homes/set-homes.ts'
import { assertGuarantees } from '../../../core/block/guarantees.ts'
import { actorRequirements } from '../actor-service.ts'
import { adoptHomes } from '../homes/adopt-homes.ts'
import { withClosing } from '../../../core/base/ending-with.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'

const typeName = { '<name>': 'the name of the actor type' } as const
const takes = {
  ...typeName,
  '<homes...>': "names from ALTHING_HOMES or ALTHING_HOMES_FILE, or 'main'",
} as const

export function registerHomeCommands(actors: Command): void {
  addCommand(actors, 'add-home', {
    about: 'add stores to an actor type, and move their share of its partitions there',
    takes,
    run: (options) => move(options, (current) => [...current, ...options.rest]),
  })
  addCommand(actors, 'drain-home', {
    about: "move an actor type's partitions from these stores to its other homes",
    takes,
    run: (options) => move(options, (current) => current.filter((each) => !options.rest.includes(each))),
  })
  addCommand(actors, 'adopt-homes', {
    about: "after a restore, make an actor type's homes belong to this main store, and to no other copy",
    takes: { ...typeName, '--force': 'start partitions empty if their home does not have them' },
    run: ({ name, force = false, ...options }) =>
      withContext(options, async (context) => {
        await adoptHomes(context, name, force)
        await print(options.json, { adopted: true }, `the homes of ${name} now belong to this store\n`)
      }),
  })
}

function move(
  { name, rest: homes, ...options }: Typed<typeof takes>,
  choose: HomesRequest['choose'],
): Promise<void> {
  homes.forEach(checkedHomeName)
  return withContext(options, async (context) => {
    const { store, world } = context
    const listed = (await readLayout(store, name)).homes?.names ?? [mainHome]
    // Otherwise a misspelt home would count as drained.
    for (const home of homes) if (!listed.includes(home)) await connectHome(context, home)
    for (const home of choose([]))
      assertGuarantees(await connectHome(context, home), actorRequirements, options)
    let progressLine = 'checking the homes'
    const onProgress = ({ moved, total, keys, status }: ActorMoveProgress): void => {
      progressLine =
        total === 0 ? status : `${moved} of ${total} partitions moved, ${keys} keys copied; ${status}`
    }
    const request = { choose, onProgress, signal: sharedAbortController().signal }
    await withClosing(new LeaseKeeper(store, world), (keeper) =>
      withLongProgress(
        world.timers,
        options.json !== true,
        () => progressLine,
        () => setHomes({ ...context, keeper }, name, request),
      ),
    )
    const answer = await answerOf(context, operations.homes, { name })
    await print(options.json, answer, operations.homes.show?.(answer, { name }, 0) ?? '')
  })
}
