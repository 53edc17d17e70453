/** The service name under which gateways register. Their `metadata.admin` is the address of their metrics. */
export const gatewayService = 'gateway'
