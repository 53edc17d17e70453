import type { TypedStore } from 'althing'
import { type Actions, type Application, type BlockUse, done, ttl } from './block-use.ts'

function keysIn(keys: TypedStore, grows: Application['grows']): Actions {
  return {
    steps: {
      // Writes to different shards may share a revision, so each key counts alone.
      put: async (name, n) => grows(`${name}/${n % 8}`, await keys.put(`keys/${name}/${n % 8}`, n)),
      update: (name, n) => done(keys.update(`keys/${name}/sum`, (sum) => Number(sum ?? 0) + n)),
      delete: (name, n) => keys.delete(`keys/${name}/${n % 8}`),
    },
    read: async (name) => (await keys.list(`keys/${name}/`)).items.map(({ key, value }) => [key, value]),
  }
}

export const store: BlockUse = ({ althing, grows }) => keysIn(althing.store, grows)

export const shards: BlockUse = ({ sharded, grows }) => keysIn(sharded.store, grows)

export const caches: BlockUse = ({ althing, ran }) => {
  const cache = althing.caches.open<number>('users', { ttl, waitTimeout: '1m' })
  const load = (n: number): number => {
    ran(`${n}`)
    return n
  }
  return {
    steps: {
      set: (name, n) => done(cache.set(`${name}${n % 3}`, n, { tags: [`t${n % 4}`] })),
      load: (name, n) => cache.getOrLoad(`${name}${n % 3}`, () => load(n)),
      invalidate: (_, n) => done(cache.invalidateTag(`t${n % 4}`)),
    },
    read: (name) => Promise.all([0, 1, 2].map((n) => cache.get(`${name}${n}`))),
  }
}

export const files: BlockUse = ({ althing }) => ({
  steps: {
    write: (name, n) =>
      done(althing.files.write(`/${name}/${n % 3}`, `${n}${' '.repeat(100 * n)}`, { parents: true })),
    append: async (name, n) => (await althing.files.append(`/${name}/log`, `${n},`, { parents: true })).size,
    rename: (name, n) => althing.files.rename(`/${name}/log`, `/${name}/log-${n}`),
    remove: (name, n) => althing.files.remove(`/${name}/${n % 3}`),
    setQuota: (name, n) => althing.files.setQuota(`/${name}`, { names: 4 + (n % 3) }),
  },
  async read(name) {
    await althing.files.collect()
    const contents = []
    for (const { path } of (await althing.files.list(`/${name}`)).entries) {
      const text = await althing.files.readText(path)
      contents.push([path, text.trim(), text.length])
    }
    const { problems } = await althing.files.check('/', { deep: true })
    return [contents, await althing.files.usage(`/${name}`), problems]
  },
})
