// The commands `add-home`, `drain-home` and `adopt-homes`. A home is one of the stores that hold a type's actors.
import type { Command } from 'commander'
import { answerOf, withContext } from '../../command-context.ts'
import { print } from '../../../cli/output.ts'
import { withLongProgress } from '../../../cli/progress.ts'
import { type TargetOptions, withTargetOptions } from '../../../cli/target.ts'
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

export function registerHomeCommands(actors: Command): void {
  const register = (name: string, description: string): Command =>
    withTargetOptions(
      actors
        .command(name)
        .description(description)
        .argument('<name>', 'the name of the actor type')
        .argument('<homes...>', "names from ALTHING_HOMES or ALTHING_HOMES_FILE, or 'main'"),
    )
  register('add-home', 'add stores to an actor type, and move their share of its partitions there').action(
    (name: string, homes: string[], options: TargetOptions) =>
      move(name, homes, (current) => [...current, ...homes], options),
  )
  register('drain-home', "move an actor type's partitions from these stores to its other homes").action(
    (name: string, homes: string[], options: TargetOptions) =>
      move(name, homes, (current) => current.filter((each) => !homes.includes(each)), options),
  )
  withTargetOptions(
    actors
      .command('adopt-homes')
      .description(
        "after a restore, make an actor type's homes belong to this main store, and to no other copy",
      )
      .argument('<name>', 'the name of the actor type')
      .option('--force', 'start partitions empty if their home does not have them'),
  ).action((name: string, options: TargetOptions & { readonly force?: boolean }) =>
    withContext(options, async (context) => {
      await adoptHomes(context, name, options.force === true)
      await print(options.json, { adopted: true }, `the homes of ${name} now belong to this store\n`)
    }),
  )
}

function move(
  name: string,
  homes: readonly string[],
  choose: HomesRequest['choose'],
  options: TargetOptions,
): Promise<void> {
  homes.forEach(checkedHomeName)
  return withContext(options, async (context) => {
    const { store, world } = context
    const listed = (await readLayout(store, name)).homes?.names ?? [mainHome]
    // Otherwise a misspelt home would count as drained.
    for (const home of homes) if (!listed.includes(home)) await connectHome(context, home)
    for (const home of choose([]))
      assertGuarantees(await connectHome(context, home), actorRequirements, options)
    const keeper = new LeaseKeeper(store, world)
    let progressLine = 'checking the homes'
    const onProgress = ({ moved, total, keys, status }: ActorMoveProgress): void => {
      progressLine =
        total === 0 ? status : `${moved} of ${total} partitions moved, ${keys} keys copied; ${status}`
    }
    const request = { choose, onProgress, signal: sharedAbortController().signal }
    try {
      await withLongProgress(
        world.timers,
        options.json !== true,
        () => progressLine,
        () => setHomes({ ...context, keeper }, name, request),
      )
    } finally {
      await keeper.close()
    }
    const answer = await answerOf(context, operations.homes, { name })
    await print(options.json, answer, operations.homes.show?.(answer, { name }, 0) ?? '')
  })
}
