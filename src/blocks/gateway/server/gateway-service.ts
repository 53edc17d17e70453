/** Under this name gateways register themselves; `metadata.admin` is the address of their figures. */
export const gatewayService = 'gateway'
