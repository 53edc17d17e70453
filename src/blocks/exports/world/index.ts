/** The real world: this machine's clock, sockets, files and threads. For programs that run the parts of Althing by themselves. */
export { NodeAesGcm } from '../../../core/base/aes-gcm.ts'
export { NodeHttpProxyHost } from '../../gateway/adapters/http-proxy.ts'
export { NodeLogger } from '../../../world/logger.ts'
export { createNodeWorld, type NodeWorldOptions } from '../../../world/node-world.ts'
export { clientSecretOf } from '../../../world/cluster-secret.ts'
export type { CertificateTls, SecretTls, TlsOptions } from '../../../world/tls-options.ts'
