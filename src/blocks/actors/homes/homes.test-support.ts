import { type App, type TestBed } from '../../../core/block/test-bed.test-support.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { Store } from '../../../core/contracts/store.ts'
import { openClusterNode } from '../../open-node.ts'
import { openClusterStore } from '../../open-stores.ts'

export type Wrap = (store: Store, home: string) => Store
export type HomedApp = App & { readonly openHome: (name: string) => Promise<Store> }

/** Starts a server with a disk for each home. */
export function startHomes(bed: TestBed, names: readonly string[]) {
  const servers = names.map((name) =>
    bed.simulation.process(name, async (world) => {
      await openClusterNode({ world, id: 1, members: [{ id: 1, address: `${name}:7400` }], clusterId: name })
    }),
  )
  const connect = (app: App, wrap: Wrap = (store) => store): HomedApp => {
    const stores = new Map([['main', wrap(app.store, 'main')]])
    const openHome = async (name: string): Promise<Store> => {
      if (name !== 'main' && !names.includes(name)) throw refusal('not-found', `no URL for '${name}'`)
      const store =
        stores.get(name) ?? wrap(openClusterStore(app.world, { endpoints: [`${name}:7400`] }), name)
      stores.set(name, store)
      return store
    }
    return { ...app, store: stores.get('main') as Store, openHome }
  }
  return { servers, connect }
}
