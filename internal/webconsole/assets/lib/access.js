// Who is signed in, and what they may do on the cluster. It only decides what the pages offer: the node checks each request.

/** Set by the frame of the page. permissions is absent if no broker tells them. @type {{session?: Api.Session, permissions?: Api.Permissions}} */
export const access = {};

/** @param {Api.Operation[]} operations on the cluster */
export const may = (...operations) => operations.every((operation) => access.permissions?.cluster.includes(operation) ?? true);
