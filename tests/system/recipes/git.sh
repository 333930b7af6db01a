#!/bin/sh
#
# Follows docs/recipes/git.md, and the upgrade's step for its secrets.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/recipe_lib.sh"

# in_home I SCRIPT
in_home() {
	on "$1" env HOME=/root sh -ec "cd; $2"
}

revision_of() {
	on 3 getfattr --absolute-names --only-values -n user.huffleraft.rev "/mnt/kv/site/$1"
}

# Commit times count in seconds, so only a later second shows the need for --touch.
is_after() {
	[ "$(date +%s)" -gt "$1" ]
}

serve_site() {
	echo 'server { listen 8080; root /mnt/kv/site; } server { listen 8081; root /srv/site; }' |
		write_file "$1" /etc/nginx/conf.d/site.conf &&
		run "$1" 'huffctl deploy add --yes /mnt/kv/site /srv/site; systemctl restart nginx'
}

# answers I STATUS [PAGE]: waits for that status from the mount and from the deployment.
answers() {
	for port in 8080 8081; do
		poll is "$2" on "$1" curl -so /dev/null -w '%{http_code}' "localhost:$port/${3:-index.html}" || return 1
	done
}

is_private() {
	all_deployed || return 1
	for top in /mnt/kv /srv; do
		fails_with "Permission denied" on "$1" runuser -u nobody -- cat "$top/site/index.html" || return 1
	done
}

must "three machines form a cluster" form_cluster
must "git is configured" \
	on_all in_home 'git config --global user.name root; git config --global user.email root@localhost'

check "the repository is created" follow_docs 1 "Create the repository"
check "a push deploys its files" follow_transcript "Push a commit"
check "only the owner can write to the files" is 644 on 2 stat -c %a /mnt/kv/site/index.html
UNCHANGED=$(revision_of style.css)
must "a new second begins" poll is_after "$(date +%s)"
must "a page changes" in_home 1 'echo welcome >site/index.html; git -C site commit -qam "Change the greeting"'
check "a second push prints how to undo it" prints_step 1 "git -C site push -q /mnt/kv/site.git main" \
	"remote: To undo this, run: huffctl undo /mnt/kv/site 141..143 --user 0 --node one"
check "a second push deploys its change" is welcome on 2 cat /mnt/kv/site/index.html
check "an unchanged file has raised no event" is "$UNCHANGED" revision_of style.css
check "an import without --touch suggests it" exits_with 0 "use --touch" in_home 1 \
	'git -C site archive main | huffctl import --dry-run - /mnt/kv/site'

must "nginx serves the files, and a deployment of them" on_all serve_site
must "the hook has the umask that release 0.15.0 advised for secrets" in_home 1 \
	'cd /mnt/kv/site.git; sed -i s/=022/=077/ hooks/post-receive; hooks/post-receive'
check "nginx cannot read the files with that umask" on_all answers 403
check "the upgrade's step runs" follow_docs 1 "Keep the files from git private"
check "nginx serves the files after the upgrade's step" on_all answers 200
check "other accounts cannot read the files after the upgrade's step" on_all is_private
check "the upgrade's step runs again" follow_docs 2 "Keep the files from git private"
must "the directory is open, as without that advice" on 1 install -d -m 755 -g root /mnt/kv/site
check "the recipe closes the directory" follow_docs 1 "Create the repository" 2
must "a page is added" in_home 1 'cd site; echo secret >new.html; git add .; git commit -qm "Add a secret"
	git push -q /mnt/kv/site.git main'
check "nginx serves a new file of a closed directory" on_all answers 200 new.html
check "a push leaves the directory closed" on_all is_private
must "that page is removed" in_home 1 'cd site; git revert --no-edit HEAD; git push -q /mnt/kv/site.git main'

must "machine 1 shuts down" shut_down 1
check "another machine takes a push while the first is down" in_home 2 'git clone -q /mnt/kv/site.git
	cd site; git rm -q style.css; git commit -qm "Remove the style"; git push -q'
check "the removal is deployed" is index.html on 3 ls /mnt/kv/site
must "a deployed file is removed" on 3 rm /mnt/kv/site/index.html
check "the hook deploys again when it is run by hand" in_home 3 \
	'cd /mnt/kv/site.git; hooks/post-receive; grep welcome ../site/index.html'

check "a machine stops importing" follow_docs 2 "Stop importing"
check "the way out keeps all commits" is 5 on 2 git -C /srv/site.git rev-list --count main
check "both repositories take a push after the way out" in_home 2 'cd site; echo later >index.html
	git commit -qam "Change the page"; git push -q; git push -q /srv/site.git main'
check "the way out keeps the files, and imports no later push" is welcome on 3 cat /mnt/kv/site/index.html
must "the shared repository is deleted" on 2 rm -r /mnt/kv/site.git
check "the copy does not need the shared repository" on 2 git -C /srv/site.git fsck

finish
