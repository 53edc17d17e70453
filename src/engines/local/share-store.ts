import { join } from 'node:path'
import { errorText } from '../../core/base/error-text.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { listenAsOwner } from '../../world/owner-socket.ts'
import { storeDirectory } from '../open/data-folder.ts'
import type { OwnerServer } from './owner-server.ts'

export interface Guests {
  /** Returns a promise if the store must keep working until then. */
  drain(): Promise<unknown> | undefined
  close(): Promise<void>
}

/** Lets other processes reach a `file:` store that this process has open. A failure is only logged. */
export async function shareStore(store: Store, world: World, folder: string): Promise<Guests | undefined> {
  let server: Promise<OwnerServer> | undefined
  let started: OwnerServer | undefined
  let isDraining = false
  try {
    const listener = await listenAsOwner(join(folder, storeDirectory), (socket) => {
      server ??= import('./owner-server.ts').then(
        ({ OwnerServer }) => (started = new OwnerServer(store, world)),
      )
      server.then((each) => (isDraining ? socket.close() : each.serve(socket))).catch(() => socket.close())
    })
    return {
      drain: () => {
        isDraining = true
        return started?.drain()
      },
      close: async () => {
        await listener.close()
        await server?.then((each) => each.close()).catch(() => {})
      },
    }
  } catch (error) {
    world.logger.log(
      'warn',
      "could not open the data folder's control socket; the store works, but neither the althing command nor other processes can reach it while this one runs",
      { error: errorText(error) },
    )
    return undefined
  }
}
