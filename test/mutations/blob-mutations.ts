import type { Mutation } from './mutation.ts'

const test = 'blocks/files/adapters/folder/folder-faults.test.ts'

export const blobMutations: readonly Mutation[] = [
  {
    name: 'blob-renamed-before-its-sync',
    file: 'blocks/files/adapters/folder/blob-files.ts',
    find: '        await file.sync()\n',
    replace: '',
    source: 'Pillai et al., OSDI 2014: a rename may reach the disk before the bytes of the file',
    test,
  },
  {
    name: 'blob-name-not-synced',
    file: 'blocks/files/adapters/folder/folder-blobs.ts',
    find: "await files.sync('keys').finally(() => index.note(key, description))",
    replace: 'index.note(key, description)',
    source: 'a rename is durable only after a sync of its folder',
    test,
  },
  {
    name: 'blob-read-before-it-is-durable',
    file: 'blocks/files/adapters/folder/folder-blobs.ts',
    find: '    await this.#folder.files.settled(pathOf(key))\n',
    replace: '',
    source: 'a reader must not see a write that a loss of power takes back',
    test,
  },
  {
    name: 'blob-fence-not-synced',
    file: 'blocks/files/adapters/folder/folder-fences.ts',
    find: "        await files.sync('fences')\n",
    replace: '',
    source: 'a former writer gets through when its fence is lost with the power',
    test,
  },
]
