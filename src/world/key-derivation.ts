import { scrypt } from 'node:crypto'

/** Runs scrypt on Node's thread pool, so that it does not block the event loop. */
export class NodeKeyDerivation {
  scrypt(
    password: string,
    salt: Uint8Array,
    parameters: { readonly cost: number; readonly blockSize: number; readonly parallelization: number },
  ): Promise<Uint8Array> {
    const { cost, blockSize, parallelization } = parameters
    // This is 1.5 times the memory that the algorithm needs (RFC 7914, section 2).
    const maxmem = 192 * cost * blockSize * parallelization
    const options = { N: cost, r: blockSize, p: parallelization, maxmem }
    return new Promise((resolve, reject) => {
      scrypt(password, salt, 32, options, (error, derived) => {
        if (error === null) resolve(derived)
        else reject(error)
      })
    })
  }
}
