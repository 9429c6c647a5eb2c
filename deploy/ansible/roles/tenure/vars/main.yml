tenure_package_path: "{{ [tenure_directory, tenure_package] | path_join }}"
tenure_folder_path: "{{ [tenure_directory, tenure_folder] | path_join }}"

# Beginnings of command lines. A named context takes precedence over the variables of the operator's shell.
tenure_setup: [tenure, --output, json, setup]
tenure_client: [tenure, --output, json, --context, "{{ tenure_cluster }}"]

tenure_dry_run: "{{ ['--dry-run'] if ansible_check_mode else [] }}"
