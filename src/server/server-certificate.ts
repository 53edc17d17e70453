import { createSecureContext, type Server } from 'node:tls'
import { errorText } from '../core/base/error-text.ts'
import { AlthingError } from '../core/contracts/errors.ts'
import type { Logger } from '../core/contracts/world.ts'
import { FreshFiles } from '../world/fresh-files.ts'

/** Paths of PEM files. */
export interface CertificateFiles {
  readonly certFile: string
  readonly keyFile: string
  /** The authority of the clients' certificates. */
  readonly caFile?: string
}

interface Pems {
  readonly cert: string
  readonly key: string
  readonly ca?: string
}

/** The certificate of a TLS server. Its files are read again when they have changed. */
export class ServerCertificate {
  readonly #files: FreshFiles<Pems>

  /** Throws `invalid-argument`, naming `owner`, when a file cannot be read or the key is not the certificate's. */
  constructor(owner: string, { certFile, keyFile, caFile }: CertificateFiles, logger: Logger) {
    const paths = caFile === undefined ? [certFile, keyFile] : [certFile, keyFile, caFile]
    this.#files = new FreshFiles(
      paths,
      ([cert = '', key = '', ca]) => checked(owner, { cert, key, ca }),
      logger,
    )
  }

  /** Creates a server that presents the files' current contents to each new connection. */
  serve<Made extends Server>(create: (pems: Pems) => Made): Made {
    let served = this.#files.value
    const server = create(served)
    server.prependListener('connection', () => {
      if (served === this.#files.value) return
      served = this.#files.value
      server.setSecureContext(served)
    })
    return server
  }
}

function checked(owner: string, pems: Pems): Pems {
  try {
    createSecureContext(pems)
    return pems
  } catch (cause) {
    const problem = `the certificate of ${owner} cannot be used: ${errorText(cause)}`
    throw new AlthingError('invalid-argument', problem, { cause, outcome: 'none' })
  }
}
