import { join } from 'node:path'
import { errorText } from '../../core/base/error-text.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { listenAsOwner } from '../../world/owner-socket.ts'
import { storeDirectory } from '../open/data-folder.ts'
import type { OwnerServer } from './owner-server.ts'

/** Lets the `althing` command reach a `file:` store that this process has open. A failure is only logged. */
export async function shareStore(
  store: Store,
  { logger }: World,
  folder: string,
): Promise<{ close(): Promise<void> } | undefined> {
  let server: Promise<OwnerServer> | undefined
  try {
    const listener = await listenAsOwner(join(folder, storeDirectory), (socket) => {
      server ??= import('./owner-server.ts').then(({ OwnerServer }) => new OwnerServer(store))
      server.then((each) => each.serve(socket)).catch(() => socket.close())
    })
    return {
      close: async () => {
        await listener.close()
        await server?.then((each) => each.close()).catch(() => {})
      },
    }
  } catch (error) {
    logger.log(
      'warn',
      "could not open the data folder's control socket; the store works, but the althing command cannot reach it while this process runs",
      { error: errorText(error) },
    )
    return undefined
  }
}
