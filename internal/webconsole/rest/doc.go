// Package rest implements the console's JSON API under /api/v1. docs/reference/console-api.md describes the routes.
//
//	I1  a route runs on the broker that owns its subject; other nodes relay the request with the caller's identity
//	I2  a handler runs only for a caller with the route's permission in package routeacl; for more, it sends Kafka requests as the caller
//	I3  a caller who may not describe a topic or group does not learn whether it exists
//	I4  a list includes what the reachable brokers know, and names the others
//	I5  only a report that waits for a disk outlives its request, and it keeps no claim on memory. A long task is a state in the
//	    metadata, or a scan that the caller resumes
//	I6  a route that deletes or moves something has a plan, and with that plan's id it does no more than the plan has shown
//
// Passwords, cookies and the checks of a browser's headers are not known here.
package rest
