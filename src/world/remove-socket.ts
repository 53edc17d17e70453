import { unlink } from 'node:fs/promises'

/**
 * Removes a socket's file, if it exists. `fs.rm` would leave the socket's type in a buffer that `fs.realpathSync`
 * reads. The application's next import would then not follow symbolic links, and load a second copy of a package.
 */
export async function removeSocket(file: string): Promise<void> {
  await unlink(file).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error
  })
}
