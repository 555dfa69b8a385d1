package commands

import (
	"context"
	"errors"
	"fmt"
	"time"
)

var errNotClustered = errors.New("this node stands alone: set cluster, cluster_key and peers to join a cluster")

// finishClusterCommand finishes a cluster command: it replies with err, or logs the success.
func (h *Handler) finishClusterCommand(r request, err error) error {
	if err != nil {
		return replyError(r.w, err)
	}
	if name := r.name(); name == "cluster transfer" || name == "cluster takeover" {
		h.noteMoveOrder(r)
	}
	h.Log.Info("cluster", "do", r.Args[0].Text, "member", r.arg(0), "by", r.by)
	return nil
}

// transfer is `cluster transfer [NODE [force]]`.
func (h *Handler) transfer(ctx context.Context, r request) error {
	transfer := h.node.TransferIfPrepared
	if r.arg(1) == "force" {
		transfer = h.node.Transfer
	}
	return h.finishClusterCommand(r, h.explainAlone(transfer(ctx, r.arg(0))))
}

func (h *Handler) drain(ctx context.Context, r request) error {
	if r.arg(1) == "check" {
		return h.drainCheck(ctx, r)
	}
	err := h.Changeable(r.force)
	switch {
	case err != nil:
	case r.force:
		err = h.node.SetDrained(h.Author(r.by), r.arg(0), true, h.node.Fallback.Force)
	default:
		err = h.node.Drain(ctx, h.Author(r.by), r.arg(0))
	}
	if err == nil {
		h.clusterStatus().warnLastHolder(r.w)
	}
	return h.finishClusterCommand(r, err)
}

func (h *Handler) undrain(ctx context.Context, r request) error {
	return h.finishClusterCommand(r, h.undrainNode(ctx, h.Author(r.by), r.arg(0)))
}

// A takeover makes this node hold the addresses on an operator's word, and returns the reply.
type takeover func(ctx context.Context, by string) (reply string, err error)

// takeover is `cluster takeover`.
func (h *Handler) takeover(ctx context.Context, r request) error {
	reply, err := h.takeAddresses(ctx, h.Author(r.by))
	if err == nil {
		fmt.Fprintln(r.w, reply)
	}
	return h.finishClusterCommand(r, err)
}

// remove is `cluster remove NODE [force]`.
func (h *Handler) remove(ctx context.Context, r request) error {
	return h.finishClusterCommand(r, h.explainAlone(h.node.Remove(ctx, h.Author(r.by), r.arg(0), r.arg(1) != "")))
}

// recoverTimeout is how long the requester waits for a recovery, which continues in the background
// after that.
const recoverTimeout = 10 * time.Second

// recover is `cluster recover [NAME]`. Without the cluster's name it tells what would be lost.
func (h *Handler) recover(ctx context.Context, r request) error {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	err := h.node.Recover(ctx, h.Author(r.by), r.arg(0))
	if err == nil {
		fmt.Fprintf(r.w, "recovered: this node is the only member of generation %d; wipe the others (the directory cluster in their data_dir), then start them\n",
			h.node.Status().Generation)
	}
	return h.finishClusterCommand(r, err)
}
